// Makes one store of all that a cluster has, by the management API of one of its nodes. docs/backup.md says what is in it.
//
// Threads   the caller's, and for a moment one more for each node.
// Errors    `overloaded`: the target's disk is full. Any other says which node has failed, or what is out of reach.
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
  std::chrono::milliseconds spread{0};  // the moments of all nodes lie within so much time
  std::vector<std::string> gaps{};      // each is a sentence
};

struct cluster_backup_request {
  node_access access;
  std::filesystem::path to;    // is made if it is not there, and gets its `data.mdb` last
  std::uint64_t rate_max = 0;  // bytes per second; 0: as fast as it goes
  bool takes_gaps = false;     // it goes on without what is out of reach
  // It is called when all is fetched, before the store gets its name.
  std::function<result<void>(const cluster_copy&)> on_fetched{};
};

// `on_progress` is called with the bytes that were fetched so far.
[[nodiscard]] result<cluster_copy> back_up_cluster(const cluster_backup_request& request,
                                                   const std::function<void(std::uint64_t)>& on_progress);

}  // namespace posthorn
