// Creates the journal groups of a node. They have no thread, clock, file or randomness of their own.
#pragma once

#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/groups/journal_groups.hpp"

namespace posthorn::cluster {

struct group_settings {
  std::size_t entry_size_max = std::size_t{256} << 10U;    // a larger change is split across entries
  std::size_t in_flight_size_max = std::size_t{4} << 20U;  // bytes in flight to one node, for all groups
  // Memory, shared by all groups, for entries that the store has applied and a slow replica still lacks. A
  // replica that needs older entries gets a full copy.
  std::size_t trailing_size_max = std::size_t{64} << 20U;
  // A deliberate bug, with which tests show that their checkers can fail: forget_vote, count_before_write,
  // elect_short_log, membership_hole, wiped_voter (each start loses the groups' logs and content, and keeps
  // the id), no_lease_wait, fixed_lease, short_lease_wait.
  std::string defect{};
  // Leaders and replicas are rebalanced when the members have not changed for this long. If nullopt, only
  // when an operator asks.
  std::optional<std::chrono::milliseconds> spread_after{};
  // A node with little to do sends heartbeats only at each `quiet_tick`, and gets its leases on request.
  bool slows_when_quiet = false;
  // The cluster was to be founded by this many nodes. Those that have not joined yet count as intended replicas.
  std::size_t founder_count = 0;
  // Changes wait for a new replica that a majority needs, until its copy has exceeded this many bytes.
  std::size_t awaited_copy_size_max = std::size_t{16} << 20U;
};

struct group_parts {
  links& network;
  replica_store& store;
  // Called only from `serve` on. It must not return null.
  std::function<std::shared_ptr<const roster>()> members;
  // The journal groups share these two with the metadata group.
  std::shared_ptr<cluster_directory> directory;
  directory_writer writer;
  std::uint64_t seed = 0;
  logger log;
  std::function<void(const std::string&)> on_fatal;
  group_settings settings{};
  // While this returns false, the node does not fetch a copy of that group.
  std::function<bool(group_id)> may_take_copy{};
  std::function<std::size_t(group_id)> queue_count{};
  // A standby holds a committed change back while this returns true.
  std::function<bool(group_id, const std::shared_ptr<const std::string>&)> awaits_causes{};
};

// Registers listeners with the links, so call it before the cluster thread starts or on that thread, and
// before the links start serving. Destroy the groups after that thread has stopped.
[[nodiscard]] std::unique_ptr<journal_groups> make_journal_groups(group_parts with);

}  // namespace posthorn::cluster
