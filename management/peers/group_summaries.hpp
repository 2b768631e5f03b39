// Converts what a node knows about its Raft groups into the types of the management API.
//
// Threads   any.
#pragma once

#include "cluster/cluster_node.hpp"
#include "management/views/group_summary.hpp"

#include <functional>
#include <vector>

namespace posthorn::peers {

// `is_running` says whether this node reaches a member.
[[nodiscard]] std::vector<http::group_summary> group_summaries(
    cluster::cluster_node& part, const std::function<bool(node_number)>& is_running);

}  // namespace posthorn::peers
