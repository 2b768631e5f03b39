// Helpers for the handlers that show or change the Raft groups of a cluster.
//
// Threads   any.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"

#include <boost/json/object.hpp>

#include <vector>

namespace posthorn::http {

// Replaces each group with what its leader reported in the last survey.
void take_leaders_word(cluster_summary& cluster);
[[nodiscard]] boost::json::object group_as_json(const group_summary& group, const cluster_summary& cluster,
                                                std::uint64_t queues);
// Fills in the replicas of a replicated queue.
void add_replicas(queue_summary& queue, const cluster_summary& cluster);
// Lists the groups that have no leader, and those that lack replicas.
[[nodiscard]] std::vector<problem_summary> problems_of_groups(const cluster_summary& cluster);
// Finds the group that the request body names, by its id or by one of its queues. This node must be a cluster
// member.
[[nodiscard]] result<group_summary> group_named_by(const call& asked);
// Returns true if the requested next leader and a majority of the group are running, so that waiting may
// help.
[[nodiscard]] bool can_hand_over_soon(const group_summary& group, const call& asked);

}  // namespace posthorn::http
