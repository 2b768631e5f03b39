// A feed is a binding from a topic. It forwards every committed record to a queue or a durable actor.
// Bindings to the same destination are one feed, with the arguments of the newest.
#pragma once

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/routing/topology.hpp"

namespace posthorn::kafka {

// Partitions store the feed's position under this id, and list it among their readers. No consumer has such an id.
[[nodiscard]] inline consumer_id feed_id(const binding_definition& feed) {
  return {lasting_hash(feed.destination) | std::uint64_t{1} << 63U};
}

}  // namespace posthorn::kafka
