// Helpers for the handlers that deal with the members of a cluster.
//
// Threads   any.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"

#include <string>
#include <vector>

namespace posthorn::http {

// The list is empty on a standalone node.
[[nodiscard]] std::vector<member_summary> other_members(const call& asked);
// Returns the name that an operator has set, or else the name of the oldest member.
[[nodiscard]] std::string cluster_name_of(const call& asked);
// Returns the error message for an unknown node, which lists the existing names.
[[nodiscard]] std::string no_such_node(const call& asked, const std::string& name);
// Returns the response for a request that the cluster did not apply: 409 if the failure is permanent,
// otherwise 503.
[[nodiscard]] response refusal_by_cluster(const error& why);
// Lists a lost majority, the nodes that are down, and the alarms of other nodes.
[[nodiscard]] std::vector<problem_summary> problems_of(const cluster_summary& cluster);

}  // namespace posthorn::http
