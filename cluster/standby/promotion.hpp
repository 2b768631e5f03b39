// Turns a member's data directory into that of the only member of a new cluster, with everything in its store
// and its logs (ADR 23).
//
// The cluster gets a new id, so no node of the old cluster is admitted. Each log gets an entry of a new term
// that names this store as its only replica, and everything before that entry counts as committed. Nodes,
// groups and mailboxes keep their numbers. The offsets of streams continue after a gap
// (mailbox/queue/stream_gap.hpp).
//
// Threads   the one that starts the broker, before the cluster thread runs; it blocks on the disk.
#pragma once

#include "base/result.hpp"
#include "cluster/settings.hpp"

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>

namespace posthorn {
class replica_writer;
}

namespace posthorn::cluster {

// A promotion is decided when this file exists in the data directory. Each start repeats the whole promotion
// until the file is removed.
inline constexpr std::string_view promotion_file = "cluster/promotion";

// Does nothing unless a promotion is decided. `date` is now, in milliseconds since 1970.
[[nodiscard]] result<void> complete_promotion(const std::filesystem::path& data_directory,
                                              const std::string& node_name, const cluster_settings& settings,
                                              replica_writer& replicas, std::int64_t date);

}  // namespace posthorn::cluster
