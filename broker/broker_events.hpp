// The broker sends its events as messages to whoever binds a queue to the topic exchange `amq.rabbitmq.event` of the virtual host
// "/", with RabbitMQ's routing keys:
//
//   queue.created, queue.deleted, exchange.…, binding.…, connection.created, connection.closed, channel.…, consumer.created,
//   consumer.deleted, user.created, user.deleted, user.password.changed, user.tags.set, user.authentication.success, ….failure,
//   permission.created, permission.deleted, topic.permission.…, vhost.created, vhost.deleted, vhost.limits.set, ….cleared,
//   user.limits.…, policy.set, policy.cleared, parameter.set, parameter.cleared, alarm.set, alarm.cleared
//
// The body is empty: everything is in the headers. As long as nothing is bound there, an event costs a look.
//
// Threads   any; nothing here waits.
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

// Calls `about` for the headers only if somebody listens.
template <class About>
void announce(node_context& node, std::string_view key, const About& about) {
  if (has_event_listeners(node)) [[unlikely]]
    tell_event(node, key, about());
}

// Publishers have to wait for this resource, or need not any more: "disk", "memory".
void announce_alarm(node_context& node, std::string_view resource, bool is_raised);
// The changes of a virtual host that were made.
void announce(node_context& node, const std::string& vhost, const topology::changes& changes);
// A command of the access registry that was carried out.
void announce(node_context& node, const access_command& command, access_answer outcome);

}  // namespace posthorn
