// The broker publishes its events as messages to the topic exchange `amq.rabbitmq.event` of the virtual host
// "/", with RabbitMQ's routing keys:
//
//   queue.created, queue.deleted, exchange.…, binding.…, connection.created, connection.closed, channel.…, consumer.created,
//   consumer.deleted, user.created, user.deleted, user.password.changed, user.tags.set, user.authentication.success, ….failure,
//   permission.created, permission.deleted, topic.permission.…, vhost.created, vhost.deleted, vhost.limits.set, ….cleared,
//   user.limits.…, policy.set, policy.cleared, parameter.set, parameter.cleared, alarm.set, alarm.cleared
//
// The body is empty: all data is in the headers. While nothing is bound to the exchange, an event costs only
// a lookup.
//
// Threads   any; nothing here blocks.
#pragma once

#include "access/access_registry.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/routing/topology.hpp"

#include <string>
#include <string_view>

namespace posthorn {

struct node_context;

[[nodiscard]] bool has_event_listeners(const node_context& node);
void tell_event(node_context& node, std::string_view key, field_table about);

// Calls `about` to build the headers only if the event exchange has bindings.
template <class About>
void announce(node_context& node, std::string_view key, const About& about) {
  if (has_event_listeners(node)) [[unlikely]]
    tell_event(node, key, about());
}

// Announces that the alarm for a resource ("disk" or "memory") was set or cleared.
void announce_alarm(node_context& node, std::string_view resource, bool is_raised);
// Announces the changes that were applied to a virtual host.
void announce(node_context& node, const std::string& vhost, const topology::changes& changes);
// Announces a command that the access registry has applied.
void announce(node_context& node, const access_command& command, access_answer outcome);

}  // namespace posthorn
