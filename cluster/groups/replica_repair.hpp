// Decides when the replica of one group is checked, when it counts as damaged, and when it may be erased to
// be refilled.
//
// Invariants
//   1. A damaged replica is erased only after the group's leader, another node, has read all of its own
//      replica without damage. Data that no other replica has is therefore never erased.
//   2. A replica whose checksum differs counts as damaged only if a majority of the voters agrees on another
//      one.
//
// Threads   the cluster's.
#pragma once

#include "cluster/groups/group_context.hpp"

#include <chrono>
#include <cstdint>
#include <map>

namespace posthorn::cluster {

class replica_repair {
public:
  replica_repair(group_context& node, group_id group) : node_{node}, group_{group} {}

  // These are called only while the node has the group's content.
  void on_tick(const replica_set& replicas, bool leads);
  // The store has read this replica without damage.
  void on_own_check(const replica_check& check, const replica_set& replicas);
  // Another node has read its replica without damage. Returns true if this replica must be erased and
  // refilled now.
  [[nodiscard]] bool on_check(store_id from, const replica_check& check, const replica_set& replicas,
                              store_id leader);

private:
  using time = std::chrono::milliseconds;

  void compare(const replica_set& replicas);

  group_context& node_;
  group_id group_;
  replica_check own_;
  std::map<store_id, replica_check> others_;
  std::uint64_t reported_index_ = 0;  // a mismatch at this index has already been logged
  // These are measured by `awake_time`.
  time help_at_{0}, refill_at_{0};
  unsigned refill_count_ = 0;
};

}  // namespace posthorn::cluster
