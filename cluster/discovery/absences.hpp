// Tracks which members have been down and missing from the discovery source for long enough to be removed
// from the cluster. It is a plain value.
//
// Only time in which the source responds and lists this node counts: a broken or empty source, or a node that
// was suspended, is no evidence about the other nodes.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/discovery/listing.hpp"

#include <map>
#include <set>

namespace posthorn::cluster::discovering {

class absences {
public:
  using time = std::chrono::milliseconds;
  // A longer gap between two polls restarts the count.
  static constexpr time gap_max{15'000};

  explicit absences(time forget_after) : forget_after_{forget_after} {}

  // `running` contains the stores with which this node has a session. Returns false if this node is not in
  // the list.
  bool on_listed(const std::vector<listed_node>& nodes, const roster& all, const std::set<store_id>& running,
                 time now);
  void on_failure() { since_.clear(); }
  [[nodiscard]] std::optional<node_number> overdue() const;

private:
  time forget_after_, looked_at_{0};
  std::map<node_number, time> since_;
};

}  // namespace posthorn::cluster::discovering
