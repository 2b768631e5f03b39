// Decides the next step that adapts the replicas of a group to the members of the cluster.
//
// A group grows to an odd number of voters, but accepts an even one that it needs for a majority of the intended
// replicas. It never drops a healthy voter only because their number has become even.
#pragma once

#include "cluster/consensus/group_log.hpp"

namespace posthorn::cluster {

// A store that is a member of the cluster or a replica of the group, as the leader sees it. A founder that has not
// joined yet has the store 0, and does not answer.
struct planned_store {
  enum class role : std::uint8_t { none, learner, voter };
  store_id store{};
  role has = role::none;
  bool stays = true;  // false if it is leaving, keeps no queues, or is no longer a member
  bool answers = true;
  bool has_caught_up = false;
  // A group of size 0 accepts an even number of voters, if at least four, so that a preferred node can vote.
  bool is_preferred = false;
  bool is_chosen = false;  // an operator wants a replica there
  bool leads = false;
  std::string zone{};
};

struct replica_move {
  store_id from{}, to{};
};

// Returns the number of voters that a group of this size should have, if that many nodes can have a replica.
[[nodiscard]] std::size_t voter_count_for(unsigned size, std::size_t node_count) noexcept;
// New replicas are chosen from the zones that have the fewest, and then in the order of `stores`. A step that
// removes the leader needs a leadership transfer first.
[[nodiscard]] std::optional<replica_set> next_replicas(std::vector<planned_store> stores, unsigned size);
// Returns true if a running voter of a shard is not preferred, and a preferred node could replace it.
[[nodiscard]] bool has_misplaced_replica(const std::vector<planned_store>& stores);
// Like `next_replicas`, but preferred nodes get a replica first and lose it last. If `replaces`, a misplaced
// replica moves.
[[nodiscard]] std::optional<replica_set> next_shard_replicas(std::vector<planned_store> stores, unsigned size,
                                                             bool replaces);
// For a group whose replicas an operator has placed on `count` nodes, which may be an even number. Other
// nodes replace chosen ones that do not stay.
[[nodiscard]] std::optional<replica_set> next_chosen_replicas(std::vector<planned_store> stores,
                                                              std::size_t count);
// Returns false if the move is complete, or must be abandoned because a node that it needs has failed.
[[nodiscard]] bool goes_on(const replica_move& move, const std::vector<planned_store>& stores);
[[nodiscard]] std::optional<replica_set> next_replicas_of_move(std::vector<planned_store> stores,
                                                               const replica_move& move);

}  // namespace posthorn::cluster
