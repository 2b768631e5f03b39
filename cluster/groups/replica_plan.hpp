// Decides the next step by which the replicas of a group follow the members of the cluster.
//
// A group grows to an odd number of voters. It never gives up a sound one only because their number has become even.
#pragma once

#include "cluster/consensus/group_log.hpp"

namespace posthorn::cluster {

// A store that is a member of the cluster or a replica of the group, as the leader sees it.
struct planned_store {
  enum class role : std::uint8_t { none, learner, voter };
  store_id store{};
  role has = role::none;
  bool stays = true;  // false: it leaves, keeps no queues, or is no member any more
  bool answers = true;
  bool has_caught_up = false;
  bool is_preferred =
      false;  // a group of size 0 takes an even number of voters, from four on, so that it votes
};

// New replicas are chosen in the order of `stores`. A step that lacks the leader needs a hand-over first.
[[nodiscard]] std::optional<replica_set> next_replicas(std::vector<planned_store> stores, unsigned size);

}  // namespace posthorn::cluster
