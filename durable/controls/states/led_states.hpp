// Reads the lists and states of one kind from the store, in shards that this node leads. It wakes no actor.
//
// Threads   a reader thread.
#pragma once

#include "durable/kinds/actor_kind.hpp"

#include <boost/json/object.hpp>

#include <memory>
#include <string>

namespace posthorn {
struct node_context;
}

namespace posthorn::states {

// A scan has `kind`, `shards`, `readable`, `count` and `for`, which is "list", "count", "export", "migrate" or "republish".
// It selects by `list`, `value`, `from` and `before`, by `prefix`, or by `ids`, and continues `after` a position.
//
// The answer has `rows` with positions and values, and `more_from` if the page is full. A long scan pauses instead, and is sent
// again with the answer's `paused_after` as `after`, and its `taken` and `size`. Throws if the scan is malformed.
[[nodiscard]] result<boost::json::object> scan_led_states(node_context& node,
                                                          const boost::json::object& scan);

// Returns `refused` for a kind whose states cannot be exported or imported, unless `allows_events` is all that it needs.
[[nodiscard]] result<std::shared_ptr<const actor_kind>> kind_with_states(const node_context& node,
                                                                         const std::string& name,
                                                                         bool allows_events);

}  // namespace posthorn::states
