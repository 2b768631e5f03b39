#include "broker/queues/writing/guarded_receivers.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/properties.hpp"

#include <array>

namespace posthorn {
namespace {

// The mailbox of a library's client takes only replies.
bool is_guarded_actor(std::string_view name) { return !is_internal_actor(name) && !is_name_of_client(name); }

}  // namespace

guarded_receivers guarded_among(const std::vector<queue_ptr>& queues, std::string_view exchange) {
  guarded_receivers out;
  for (const auto& queue : queues) {
    if (!may_be_guarded(*queue)) continue;
    if (queue->of_actor && is_guarded_actor(queue->name)) out.push_back({queue->name});
    if (queue->role == stream_role::partition && exchange.empty())
      out.push_back({queue->name.substr(0, queue->name.rfind('-')), true});
  }
  return out;
}

guarded_receivers find_guarded(const node_context& node, const topology& where, std::string_view exchange,
                               std::string_view key, std::span<const std::byte> properties) {
  constexpr std::array<std::byte, 2> no_flags{};
  const auto* const source = where.find_exchange(exchange);
  if (source == nullptr) return {};
  std::vector<queue_ptr> queues;
  where.route(*source, key, properties.empty() ? no_flags : properties, queues,
              {.is_first = true, .is_trial = true});
  if (!queues.empty() || !exchange.empty()) return guarded_among(queues, exchange);
  const auto vhost = node.actors_vhost.lock();
  if (!vhost || vhost->name() != where.vhost() || key.find('/') == std::string_view::npos) return {};
  if (!is_guarded_actor(key) || !(is_name_of_router(key) || node.durable->knows(key))) return {};
  return {{std::string{key}}};
}

bool is_served(const node_context& node, const guarded_receiver& receiver) {
  return !receiver.is_topic &&
         node.access->snapshot()->service_of_kind(kind_in_name(receiver.name)) != nullptr;
}

envelope_ptr without_private_key(const envelope_ptr& message) {
  if (!requests::options::of(message->properties()).key.starts_with(requests::private_key_prefix))
    return message;
  auto headers = decode_table(headers_of(message->properties())).value();
  headers.erase(requests::key_header);  // It may occur several times.
  std::string properties;
  expects(static_cast<bool>(rewrite_properties(message->properties(), {.headers = &headers}, properties)),
          "readable properties can be rewritten");
  return copy_envelope(*message, {.properties = std::as_bytes(std::span{properties})});
}

}  // namespace posthorn
