// A feed is a binding from a topic. It forwards every committed record to a queue or a durable actor.
// Bindings to the same destination are one feed, with the arguments of the newest.
#pragma once

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/routing/topology.hpp"

#include <map>
#include <string>

namespace posthorn::kafka {

// The binding of a kind's subscription has this id, so it is always the newest.
inline constexpr binding_id subscription_binding{UINT64_MAX};

// Returns the newest binding to each destination, including the subscriptions of kinds.
[[nodiscard]] inline std::map<std::string, binding_ptr> feeds_of(const topology& where,
                                                                 const exchange_state& topic) {
  std::map<std::string, binding_ptr> out;
  topic.bindings.for_each([&out](const std::string&, const binding_ptr& one) {
    auto& newest = out[one->destination];
    if (!newest || newest->id < one->id) newest = one;
  });
  if (const auto kinds = where.live()->actors()) {
    for (const auto& one : kinds->feeds()) {
      if (one->source == topic.definition.name) out[one->destination] = one;
    }
  }
  return out;
}

// Partitions store the feed's position under this id, and list it among their readers. No consumer has such an id.
[[nodiscard]] inline consumer_id feed_id(const binding_definition& feed) {
  return {lasting_hash(feed.destination) | std::uint64_t{1} << 63U};
}

}  // namespace posthorn::kafka
