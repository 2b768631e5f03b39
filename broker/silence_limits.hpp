// The settings that bound how long an attempt in a worker can run unnoticed
// (docs/reference/workflow-rules.md).
#pragma once

#include <chrono>

namespace posthorn {

// The options `workers.silence_timeout` and `cluster.down_after`.
struct silence_limits {
  std::chrono::milliseconds of_workers{10'000};  // 0: no limit
  std::chrono::milliseconds of_members{5000};    // a longer silence ends the session between two nodes
};

}  // namespace posthorn
