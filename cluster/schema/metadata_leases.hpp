// The leases on the cluster's metadata, as one node knows them:
// docs/internals/adr/0015-one-schema-that-nodes-follow.md.
//
// A node asks the voters several times a second. Each grant names the index that the voter has applied. The
// node holds a lease for `lease_time` from its request, once it has *followed* the grants of a majority, that
// is, once its broker reflects the log up to their indices.
//
// Invariant: if `is_everywhere(index)` is true on one node, every other node has followed up to that index
// or holds no lease, and it gets no lease before it has followed that far.
//
// Threads   none: a plain value.
#pragma once

#include "cluster/consensus/schema_group.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>

namespace posthorn::cluster {

[[nodiscard]] std::size_t voter_count(const roster& all) noexcept;
[[nodiscard]] inline std::size_t majority_of(const roster& all) noexcept { return voter_count(all) / 2 + 1; }

// For each member, a voter reports the lowest index that the member must have followed if it holds a lease
// with this voter's grant.
struct lease_floors {
  std::uint64_t others = 0;  // applies to the members that are not listed
  std::map<node_number, std::uint64_t> listed{};

  [[nodiscard]] std::uint64_t of(node_number node) const;
};

class metadata_leases {
public:
  using time = std::chrono::milliseconds;
  static constexpr time lease_time{1500}, renewal_interval{250};
  // A voter remembers a grant a little longer than it lasts, because clocks run at different rates.
  static constexpr time grant_time = lease_time + time{50};

  explicit metadata_leases(time started_at) : started_at_{started_at} {}

  // --- as a voter ---

  // Returns true if the request is granted, for the index `applied`. A node that lags by more than a lease
  // gets none, so that it delays no declaration.
  [[nodiscard]] bool grant(node_number to, std::uint64_t applied, time now);
  // The node has given up its lease and does not ask again.
  void on_released(node_number by);
  [[nodiscard]] lease_floors floors(std::uint64_t applied, time now);

  // --- as a holder ---

  void on_granted(node_number by, time asked_at, std::uint64_t index);
  // Returns the end of this node's lease, which may be in the past. It is `time::max()` for a sole voter.
  [[nodiscard]] time held_until(const roster& all, std::uint64_t followed);

  // --- as the node that answers a declaration ---

  void on_followed(node_number node, std::uint64_t index);
  void on_floors(node_number voter, lease_floors reported);
  // Standbys serve no clients, and are not waited for.
  [[nodiscard]] bool is_everywhere(const roster& all, std::uint64_t index) const;

private:
  struct one_grant {
    time until{0};
    std::uint64_t index = 0;
  };
  struct peer {
    std::uint64_t followed = 0;
    std::deque<one_grant> given{};     // have not expired; the oldest is first
    std::uint64_t overdue = 0;         // the index of the last given grant that has expired
    std::deque<one_grant> received{};  // this node has not followed these yet
    time usable_until{0};
    lease_floors floors{};
  };
  static void expire(peer& one, time now);

  time started_at_;
  std::map<node_number, peer> peers_;
};

}  // namespace posthorn::cluster
