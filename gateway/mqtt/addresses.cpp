#include "gateway/mqtt/addresses.hpp"

#include "access/session_queues.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/queues/clients/share_queues.hpp"
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/topic.hpp"
#include "mailbox/message/field_table.hpp"

#include <sodium.h>

#include <array>

namespace posthorn::mqtt {
namespace {

std::string as_arguments(const field_table& table) {
  std::string out;
  encode_table(table, out);
  return out.substr(sizeof(std::uint32_t));
}

std::string role_prefix(actor_role role) { return std::string{mqtt_kind} + '/' + static_cast<char>(role); }

}  // namespace

std::string digest_of(std::string_view text) {
  std::array<unsigned char, 16> hash{};
  crypto_generichash(hash.data(), hash.size(), reinterpret_cast<const unsigned char*>(text.data()),
                     text.size(), nullptr, 0);
  std::array<char, 2 * hash.size() + 1> digits{};
  return sodium_bin2hex(digits.data(), digits.size(), hash.data(), hash.size());
}

std::string digest_of_will(const envelope& will) {
  const auto body = will.body();
  return digest_of(digest_of(view_of(will).value().topic())
                       .append(reinterpret_cast<const char*>(body.data()), body.size()));
}

// A name contains no zero byte, so the two parts cannot be confused.
std::string actor_name(actor_role role, std::string_view vhost, std::string_view name) {
  return role_prefix(role) + digest_of(std::string{name} + '\0' + std::string{vhost});
}

std::string actor_of_run(std::uint64_t run) { return role_prefix(actor_role::run) + std::to_string(run); }

std::string session_queue(std::string_view client, bool is_qos_0) {
  return std::string{session_queue_prefix}.append(client).append(is_qos_0 ? "qos0" : "qos1");
}

bool is_session_queue(std::string_view name) noexcept { return name.starts_with(session_queue_prefix); }

std::string queue_of(const subscription& one, std::string_view client) {
  constexpr std::size_t group_size_max = 200;
  if (!one.is_shared()) return session_queue(client, one.options.qos == 0);
  const auto group = cut_between_characters(parse_filter(one.filter).value().group, group_size_max);
  return std::string{share_queue_prefix}.append(group) + '-' + digest_of(one.filter);
}

bool is_mqtt_queue(std::string_view name) noexcept {
  return is_session_queue(name) || is_share_queue(name) || name == mqtt_subscribers_queue;
}

bool is_destination(const queue_definition& queue, std::uint8_t qos, std::size_t topic_size) noexcept {
  if (qos == 0 && is_session_queue(queue.name)) return false;
  return topic_size <= envelope::name_size_max || is_mqtt_queue(queue.name);
}

declare_queue declaration_of(std::string queue) {
  field_table arguments;
  arguments.add("x-queue-type", field_value::of_string("quorum"));
  arguments.add("x-delivery-limit", field_value::of_int(-1));
  // A resumed session gets nothing until the messages of its previous connection are requeued, which keeps their order.
  if (is_session_queue(queue)) arguments.add("x-single-active-consumer", field_value::of_bool(true));
  return {.name = std::move(queue), .durable = true, .arguments = as_arguments(arguments)};
}

binding_definition binding_of(const subscription& one, std::string_view client, std::string exchange) {
  field_table arguments;
  arguments.add("x-mqtt-filter", field_value::of_string(one.filter));
  if (one.is_shared()) {
    arguments.add("x-mqtt-member",
                  field_value::of_string(std::string{client} + '#' + std::to_string(one.member)));
  }
  binding_definition out;
  out.source = std::move(exchange);
  out.destination = queue_of(one, client);
  out.routing_key = binding_key_of(parse_filter(one.filter).value().filter);
  out.arguments = as_arguments(arguments);
  return out;
}

}  // namespace posthorn::mqtt
