// Which members have been down, and missing from the source, for so long that they are to be forgotten. It is a value.
//
// Only time in which the source has answered, and has listed this node, counts: a source that is broken or empty, or a node
// that has slept, says nothing about the others.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/discovery/listing.hpp"

#include <map>
#include <set>

namespace posthorn::cluster::discovering {

class absences {
public:
  using time = std::chrono::milliseconds;
  // Looks that lie further apart begin the count anew.
  static constexpr time gap_max{15'000};

  explicit absences(time forget_after) : forget_after_{forget_after} {}

  // `running` has the stores with which this node has a session. False: the list lacks this node.
  bool on_listed(const std::vector<listed_node>& nodes, const roster& all, const std::set<store_id>& running,
                 time now);
  void on_failure() { since_.clear(); }
  [[nodiscard]] std::optional<node_number> overdue() const;

private:
  time forget_after_, looked_at_{0};
  std::map<node_number, time> since_;
};

}  // namespace posthorn::cluster::discovering
