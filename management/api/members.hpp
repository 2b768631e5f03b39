// The members of a cluster, for the handlers that speak of them.
//
// Threads   any.
#pragma once

#include "management/api/call.hpp"
#include "management/views/cluster_view.hpp"

#include <string>
#include <vector>

namespace posthorn::http {

// The list is empty for a node alone.
[[nodiscard]] std::vector<member_summary> other_members(const call& asked);
// Gives the name that an operator has set, or else that of the oldest member.
[[nodiscard]] std::string cluster_name_of(const call& asked);
// Says that no node has this name, and which names there are.
[[nodiscard]] std::string no_such_node(const call& asked, const std::string& name);
// Says why the cluster has not done an order: 409 if it never will, and else 503.
[[nodiscard]] response refusal_by_cluster(const error& why);
// Lists a lost majority, the nodes that are down, and the alarms of other nodes.
[[nodiscard]] std::vector<problem_summary> problems_of(const cluster_summary& cluster);

}  // namespace posthorn::http
