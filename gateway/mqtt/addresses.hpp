// The names of the actors, queues and bindings that hold MQTT's state. They are stored, so they must not change.
//
// Threads   pure functions.
#pragma once

#include "gateway/mqtt/session_state.hpp"
#include "mailbox/routing/topology.hpp"

namespace posthorn::mqtt {

// The first letter of an actor's id.
enum class actor_role : char { session = 's', share = 'g', retained = 'r', run = 'n' };

// Returns 32 hexadecimal digits. Clients cannot make two texts collide.
[[nodiscard]] std::string digest_of(std::string_view text);
// Wills with the same topic and payload have the same digest, whatever their client ids are.
[[nodiscard]] std::string digest_of_will(const envelope& will);
// `name` is a client id or the filter of a shared subscription.
[[nodiscard]] std::string actor_name(actor_role role, std::string_view vhost, std::string_view name = {});
[[nodiscard]] std::string actor_of_run(std::uint64_t run);

// Only the queue for QoS 1 and 2 exists. Permissions apply to both names.
[[nodiscard]] std::string session_queue(std::string_view client, bool is_qos_0 = false);
[[nodiscard]] bool is_session_queue(std::string_view name) noexcept;
[[nodiscard]] std::string queue_of(const subscription& one, std::string_view client);
// Returns true for the queues that get topics of more than 255 bytes.
[[nodiscard]] bool is_mqtt_queue(std::string_view name) noexcept;
// Returns true if a message from an MQTT client goes to a queue that its route names.
[[nodiscard]] bool is_destination(const queue_definition& queue, std::uint8_t qos,
                                  std::size_t topic_size) noexcept;

[[nodiscard]] declare_queue declaration_of(std::string queue);
// Each subscription has its own binding, even if several have the same pattern.
[[nodiscard]] binding_definition binding_of(const subscription& one, std::string_view client,
                                            std::string exchange);
[[nodiscard]] inline unbind removal_of(const binding_definition& binding) {
  return {binding.kind, binding.source, binding.destination, binding.routing_key, binding.arguments};
}

}  // namespace posthorn::mqtt
