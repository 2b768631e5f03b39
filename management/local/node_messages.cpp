#include "management/local/node_messages.hpp"

#include "broker/queues/queue.hpp"
#include "durable/actor_registry.hpp"
#include "management/local/led_actors.hpp"
#include "management/local/node_status.hpp"
#include "management/repair/browse_job.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

namespace posthorn {
namespace {

constexpr std::size_t body_shown_max = 2048, size_read_max = std::size_t{8} << 20;

error no_queue(std::string_view vhost, std::string_view queue) {
  return {errc::unreachable,
          "there is no queue '" + std::string{queue} + "' in virtual host '" + std::string{vhost} + "'"};
}

// Null: there is none; that of an actor is not looked for.
std::shared_ptr<queue_port> queue_port_of(const broker& running, const std::string& vhost,
                                          const std::string& queue) {
  const auto port = running.find_vhost(vhost);
  if (!port) return nullptr;
  const auto where = port->snapshot();
  const auto* found = where->find_queue(queue);
  if (found == nullptr || (*found)->of_actor || !(*found)->port) return nullptr;
  return port_of(**found).shared_from_this();
}

result<mailbox_id> mailbox_of(const broker& running, const std::string& vhost, const std::string& queue) {
  if (const auto port = queue_port_of(running, vhost, queue)) return port->id;
  if (vhost == "/" && queue.find('/') != std::string::npos) {
    const auto state =
        const_cast<broker&>(running).context().store.read_state(actor_registry::path_of(queue));
    if (state && *state) return (*state)->mailbox;
  }
  return no_queue(vhost, queue);
}

}  // namespace

result<std::vector<http::message_summary>> node_messages::list_messages(const std::string& vhost,
                                                                        const std::string& queue,
                                                                        std::uint64_t from,
                                                                        std::size_t count_max) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  const auto mailbox = mailbox_of(*running, vhost, queue);
  if (!mailbox) return mailbox.error();
  const auto& node = running->context();
  const auto found = node.journal->load(*mailbox, {.where = {{from}, {UINT64_MAX}},
                                                   .count_max = count_max,
                                                   .size_max = size_read_max,
                                                   .may_find_none = true});
  if (!found) return found.error();
  std::vector<http::message_summary> out;
  out.reserve(found->size());
  for (const auto& m : *found) out.push_back(summary_of(seen_message{m.at, m.message}, node, body_shown_max));
  return out;
}

result<std::vector<std::string>> node_messages::find_actors(std::string_view prefix, std::string_view after,
                                                            std::size_t count_max) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  return listed_actor_names(running->context(), {std::string{prefix}, std::string{after}, count_max});
}

result<http::actor_state_summary> node_messages::show_state(std::string_view actor) const {
  broker* const running = broker_;
  if (running == nullptr) return not_yet();
  auto& node = running->context();
  const auto state = node.actors->state_of(actor);
  if (!state) return state.error();
  if (!*state) {
    return error{errc::unreachable,
                 "no actor '" + std::string{actor} + "' has a state: `posthorn actors find " +
                     std::string{actor.substr(0, actor.find('/') + 1)} + "` lists those that do"};
  }
  const auto& known = **state;
  return http::actor_state_summary{std::string{actor}, node.actors->find_awake(actor) != nullptr,
                                   known.turn,         known.schema_version,
                                   known.state.size(), node.actors->print_state(known)};
}

}  // namespace posthorn
