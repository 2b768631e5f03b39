// Decides when a node that has started has caught up with its Raft groups, so that a rollout may stop the next one.
//
// The node has caught up when each of its replicas has the entries that were committed when it first heard
// the leader. That holds for the rest of the process's life: a replica that lags later costs no readiness.
//
// Threads   a plain value.
#pragma once

#include "cluster/groups/journal_groups.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

namespace posthorn::peers {

class catch_up {
public:
  using time = std::chrono::milliseconds;
  // A leader reports its commit index with its next heartbeat, which has arrived after this time.
  static constexpr time heartbeat_wait{150};
  // A group that has elected no leader by then is stalled, and waiting for it would help no rollout.
  static constexpr time election_wait{3000};

  // Is called again and again while the node serves and reaches a majority of its cluster.
  void update(const std::vector<cluster::group_figures>& groups, node_number self, time now) {
    if (!began_at_) {
      began_at_ = now;
      for (const auto& group : groups) goals_[group.id] = {};
    }
    is_behind_ = false;
    bool may_get_replica = false;
    for (const auto& group : groups) {
      const auto found = goals_.find(group.id);
      if (found == goals_.end()) continue;
      is_behind_ = !has_caught_up(group, found->second, self, now) || is_behind_;
      may_get_replica = may_get_replica || !group.held;
    }
    // A node that starts with an empty disk becomes a replica a moment after it has become a member.
    is_done_ = !is_behind_ && (!may_get_replica || now - *began_at_ >= election_wait);
  }
  [[nodiscard]] bool is_behind() const noexcept { return is_behind_; }
  // True if the result is final, and `update` must not be called again.
  [[nodiscard]] bool is_done() const noexcept { return is_done_; }

private:
  struct goal {
    std::optional<time> set_at{};
    std::uint64_t index = 0;
    bool is_final = false;
  };

  bool has_caught_up(const cluster::group_figures& group, goal& its, node_number self, time now) const {
    const bool has_other_voter =
        std::any_of(group.replicas.begin(), group.replicas.end(),
                    [self](const auto& one) { return one.votes && one.node != self; });
    if (!group.held || !has_other_voter || group.leader == self) return true;
    if (!group.leader) return now - *began_at_ >= election_wait;
    if (!its.set_at) its.set_at = now;
    if (!its.is_final) its.index = group.committed;
    its.is_final = now - *its.set_at >= heartbeat_wait;
    return its.is_final && *group.held >= std::max<std::uint64_t>(its.index, 1);
  }

  std::optional<time> began_at_;
  std::map<group_id, goal> goals_;  // Only the groups that existed at the first update count.
  bool is_behind_ = false, is_done_ = false;
};

}  // namespace posthorn::peers
