// Backs up a whole cluster into one store, through the management API of one node. docs/operating/backup.md
// describes what the backup contains.
//
// Threads   the caller's, and briefly one more for each node.
// Errors    `overloaded`: the target's disk is full. Any other error names what failed or is unreachable.
#pragma once

#include "cli/http_client.hpp"

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace posthorn {

struct cluster_copy {
  std::size_t node_count = 0, group_count = 0;
  std::uint64_t message_count = 0;
  std::chrono::milliseconds spread{0};  // the time between the first and the last node's snapshot, at most
  std::vector<std::string> gaps{};      // each is a sentence
};

struct cluster_backup_request {
  node_access access;
  std::filesystem::path to;    // created if it is missing; its `data.mdb` appears last
  std::uint64_t rate_max = 0;  // bytes per second; 0 for no limit
  bool takes_gaps = false;     // continue without the unreachable nodes and groups
  // Called when everything is fetched, before the store gets its final name.
  std::function<result<void>(const cluster_copy&)> on_fetched{};
};

// `on_progress` is called with the bytes that were fetched so far.
[[nodiscard]] result<cluster_copy> back_up_cluster(const cluster_backup_request& request,
                                                   const std::function<void(std::uint64_t)>& on_progress);

}  // namespace posthorn
