// The disk of a simulated machine. The cluster's log lies in memory, where a write can be torn. The store is a real one in a
// temporary directory; each of its commits is durable, and the simulator decides how much room its file system has.
#pragma once

#include "tests/simulator/timeline.hpp"

namespace posthorn::cluster::simulated {

struct disk {
  disk();
  ~disk();
  disk(const disk&) = delete;
  disk& operator=(const disk&) = delete;

  std::filesystem::path directory;
  std::shared_ptr<folder> log = std::make_shared<folder>();  // its `is_full` holds for the store, too
  std::size_t sync_time_max = 2;                             // milliseconds
  ms log_stands_until{0}, store_stands_until{0};
};

}  // namespace posthorn::cluster::simulated
