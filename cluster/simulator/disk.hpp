// The disk of a simulated machine. The cluster's log is in memory, where a write can be torn. The store is a real one in a
// temporary directory, and each of its commits is durable.
#pragma once

#include "cluster/simulator/timeline.hpp"

namespace posthorn::cluster::simulated {

struct disk {
  disk();
  ~disk();
  disk(const disk&) = delete;
  disk& operator=(const disk&) = delete;

  std::filesystem::path directory;
  std::shared_ptr<folder> log = std::make_shared<folder>();
  static constexpr std::size_t sync_time_usual = 2;
  std::size_t sync_time_max = sync_time_usual;  // milliseconds
  ms sync_delay{0};                             // is added to each sync of the log
  ms log_stands_until{0}, store_stands_until{0};
};

}  // namespace posthorn::cluster::simulated
