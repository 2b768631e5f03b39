// Makes the journal groups of a node. They have no thread, clock, file or chance of their own.
#pragma once

#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/groups/journal_groups.hpp"

namespace posthorn::cluster {

struct group_settings {
  std::size_t entry_size_max = std::size_t{256} << 10U;    // a larger change is spread over entries
  std::size_t in_flight_size_max = std::size_t{4} << 20U;  // the groups share this on the way to one node
  // The groups share this for entries that the store has, and a slow replica has not. One that needs older ones gets a copy.
  std::size_t trailing_size_max = std::size_t{64} << 20U;
  // Tests show with these that their checkers can fail: forget_vote, count_before_write, elect_short_log, membership_hole,
  // wiped_voter (each start loses the groups' logs and content, and keeps the id), no_lease_wait.
  std::string defect{};
  // Leads and replicas are spread when the members have not changed for so long. Nothing: only when an operator asks.
  std::optional<std::chrono::milliseconds> spread_after{};
};

struct group_parts {
  links& network;
  replica_store& store;
  // It is asked from `serve` on, and never gives null.
  std::function<std::shared_ptr<const roster>()> members;
  // The groups share these two with the schema's.
  std::shared_ptr<cluster_directory> directory;
  directory_writer writer;
  std::uint64_t seed = 0;
  logger log;
  std::function<void(const std::string&)> on_fatal;
  group_settings settings{};
  // While it says no, the node fetches no copy of that group.
  std::function<bool(group_id)> may_take_copy{};
  std::function<std::size_t(group_id)> queue_count{};
};

// It listens to the links, so it is called before their thread starts or on it, and before they serve. The groups are
// destroyed after that thread has stopped.
[[nodiscard]] std::unique_ptr<journal_groups> make_journal_groups(group_parts with);

}  // namespace posthorn::cluster
