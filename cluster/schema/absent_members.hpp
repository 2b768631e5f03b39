// Tracks which members have been away for so long that their exclusive and non-durable queues end.
//
// A node that is cut off closes these queues after `down_after`. The majority removes them a little later.
//
// Threads   none: a plain value.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/schema/schema.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace posthorn::cluster {

class absent_members {
public:
  using time = std::chrono::milliseconds;
  using node_test = std::function<bool(node_number)>;
  // The majority waits this much longer than the node that is cut off.
  static constexpr time removal_delay{1000};

  explicit absent_members(time down_after) : down_after_{down_after} {}

  // The caller leaves out the time in which this node did not run.
  void pass_time(const roster& all, time passed, const node_test& is_up);
  void on_heard(node_number node);
  void on_report(node_number voter, std::set<node_number> its_absent) {
    reports_[voter] = std::move(its_absent);
  }

  // Returns the members whose queues this node would remove.
  [[nodiscard]] std::set<node_number> absent() const;
  // Returns those of them that a majority of the voters has reported.
  [[nodiscard]] std::set<node_number> absent_for_majority(const roster& all) const;
  // Returns true if a majority may be running without this node. A member that has stopped is not part of
  // one.
  [[nodiscard]] bool is_cut_off(const roster& all, const node_test& has_stopped) const;

private:
  struct silence {
    time length{0};
    bool is_down = false;
  };

  time down_after_;
  std::map<node_number, silence> silences_;
  std::map<node_number, std::set<node_number>> reports_;  // only from members that are up
};

// Returns, by virtual host, the queues that end when these nodes are absent: the exclusive queues of their
// clients, and the exclusive and non-durable queues that they store.
[[nodiscard]] std::map<std::string, std::vector<queue_ptr>> transient_queues_of(
    const schema_image& image, const std::set<node_number>& nodes);

}  // namespace posthorn::cluster
