// Requests to the coordinators of consumer groups, which are the partitions of the topic `groups_topic`.
//
// Threads   any.
#pragma once

#include "mailbox/kafka/group_requests.hpp"
#include "mailbox/routing/topology.hpp"

#include <functional>

namespace posthorn::kafka {

// Returns the index of the group's coordinator. Stored groups depend on it, so it must never change.
[[nodiscard]] std::int32_t coordinator_index(std::string_view group) noexcept;

// Returns null if the virtual host has no coordinators yet, and hence no groups.
[[nodiscard]] queue_ptr coordinator_at(const topology& vhost, std::int32_t index);

// Calls `then` exactly once, on any thread and perhaps before it returns. Requests take effect in the order of the
// calls. The error is `not_coordinator` if the coordinator runs on another node or stops running here,
// `coordinator_not_available` if it has no leader or is overloaded, and `coordinator_loading` while it starts.
void call_coordinator(const queue_definition& coordinator, std::string group, group_request request,
                      std::function<void(group_answer)> then);

// Returns that error for a coordinator that does not run on this node.
[[nodiscard]] error_code absent_coordinator_error(const queue_definition& coordinator);

}  // namespace posthorn::kafka
