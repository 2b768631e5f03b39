// Finds the durable actors and topic partitions that a message reaches. Sending to them needs further rights.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct node_context;

struct guarded_receiver {
  std::string name;  // of an actor, a router or a topic
  bool is_topic = false;
};
using guarded_receivers = std::vector<guarded_receiver>;

// The publisher to a subscription needs rights only on the exchange.
[[nodiscard]] inline bool may_be_guarded(const queue_definition& queue) noexcept {
  return (queue.of_actor && !queue.is_subscription) || queue.role == stream_role::partition;
}

// Returns the guarded receivers among the queues to which this exchange has routed a message.
[[nodiscard]] guarded_receivers guarded_among(const std::vector<queue_ptr>& queues,
                                              std::string_view exchange);
// Returns those that a message would reach now. It wakes no actor.
[[nodiscard]] guarded_receivers find_guarded(const node_context& node, const topology& where,
                                             std::string_view exchange, std::string_view key,
                                             std::span<const std::byte> properties = {});

// Returns true for an actor of a worker's kind, which is also guarded behind a binding.
[[nodiscard]] bool is_served(const node_context& node, const guarded_receiver& receiver);

// A queue accepts any header. Without this, its dead letter could record a reply under another user's HTTP key.
[[nodiscard]] envelope_ptr without_private_key(const envelope_ptr& message);

}  // namespace posthorn
