// Rebalances leaders and replicas across the nodes: decides when that is due, and executes this node's steps
// from spread_plan.hpp.
//
//   at rest --a node comes, goes, is drained or resumed--> due
//   due     --the members are stable for a while, or an operator asks--> at work
//   at work --no step is left--> at rest
//
// Only the groups that existed at the time of the change are due. So while the members are stable, a queue
// stays on the node that declared it.
//
// Threads   the cluster's.
#pragma once

#include "cluster/groups/group_replica.hpp"
#include "cluster/groups/spread_plan.hpp"

namespace posthorn::cluster {

class spreading {
public:
  using time = std::chrono::milliseconds;

  spreading(group_context& node, std::map<group_id, group_replica>& groups) : node_{node}, groups_{groups} {}

  // The members have changed. This node's own start counts as a change, for the groups that it had before.
  void on_change();
  void on_tick();
  // An operator wants all groups rebalanced now, including those whose leader was placed manually.
  void on_asked();
  // An operator has assigned the group's leadership to this node. Rebalancing does not move it until it is
  // lost for another reason.
  void on_placed(group_id group);

  // This node must be the leader of the group.
  [[nodiscard]] group_mobility mobility_of(const group_replica& group) const;
  [[nodiscard]] bool is_due(group_id group) const;

private:
  struct group_watch {
    bool is_due = false, is_placed = false, is_led = false;
    unsigned step_count = 0;
    std::uint64_t carried_size = 0;
    double rate = 0;  // bytes per second
    std::uint32_t weight = 0;
    time led_at{0};  // when it last had a leader
  };

  void measure(time now);
  void look_at_members();
  void plan(const std::vector<spread_node>& nodes);
  void take(const spread_step& step);
  [[nodiscard]] std::vector<spread_node> nodes_now() const;
  [[nodiscard]] std::vector<store_id> targets_of(const spread_group& shard,
                                                 const std::vector<spread_node>& nodes) const;
  [[nodiscard]] std::uint32_t queue_count(group_id group) const;
  [[nodiscard]] bool shares_zone(const replica_set& replicas) const;

  group_context& node_;
  std::map<group_id, group_replica>& groups_;
  std::map<group_id, group_watch> watches_;
  // The members at the last check: whether each was fit, and its incarnation, because a restart may fall
  // between two checks.
  std::map<store_id, std::pair<bool, std::uint64_t>> fit_;
  std::vector<store_id> picture_;  // the leaders and voters at the last check
  time looked_at_{0}, calm_at_{0};
  bool is_asked_ = false;
  unsigned quiet_count_ = 0;  // consecutive checks that found nothing to do
};

}  // namespace posthorn::cluster
