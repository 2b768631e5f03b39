// Spreads leads and replicas over the nodes: decides when that is due, and takes the steps of spread_plan.hpp that are this node's.
//
//   at rest --a node comes, goes, is drained or resumed--> due --calm for a while, or an operator asks--> at work
//   at rest <--no step is left-- at work
//
// Only the groups that were there at the change are due. So a queue stays with the node that declared it while nothing happens.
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

  // The members are not what they were. This node's own start counts, for the groups that it had before.
  void on_change();
  void on_tick();
  // An operator wants all groups spread now, wherever their leads were put by hand.
  void on_asked();
  // An operator gives this node the lead. It stays until it is lost otherwise.
  void on_placed(group_id group);

  // This node leads the group.
  [[nodiscard]] group_mobility mobility_of(const group_replica& group) const;
  [[nodiscard]] bool is_due(group_id group) const;

private:
  struct group_watch {
    bool is_due = false, is_placed = false, is_led = false;
    unsigned step_count = 0;
    std::uint64_t carried_size = 0;
    double rate = 0;  // octets a second
    std::uint32_t weight = 0;
    time led_at{0};  // it had a leader then
  };

  void measure(time now);
  void look_at_members();
  void plan(const std::vector<spread_node>& nodes);
  void take(const spread_step& step);
  [[nodiscard]] std::vector<spread_node> nodes_now() const;
  [[nodiscard]] std::uint32_t queue_count(group_id group) const;
  [[nodiscard]] bool shares_zone(const replica_set& replicas) const;

  group_context& node_;
  std::map<group_id, group_replica>& groups_;
  std::map<group_id, group_watch> watches_;
  // Has the members of the last look: whether each was fit, and its incarnation, since a restart may fall between two looks.
  std::map<store_id, std::pair<bool, std::uint64_t>> fit_;
  std::vector<store_id> picture_;  // has the leaders and voters of the last look
  time looked_at_{0}, calm_at_{0};
  bool is_asked_ = false;
  unsigned quiet_count_ = 0;  // so many looks in a row have found nothing to do
};

}  // namespace posthorn::cluster
