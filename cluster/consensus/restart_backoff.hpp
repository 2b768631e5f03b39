// How long a Raft replica waits after an exception before it restarts, so that one that keeps failing costs
// little.
//
// Threads   a plain value.
#pragma once

#include "base/backoff.hpp"

#include <chrono>

namespace posthorn::cluster {

class restart_backoff {
public:
  using time = std::chrono::milliseconds;

  // Returns 0 for a first failure. The pause doubles with each failure that comes within a second of the
  // restart.
  [[nodiscard]] time on_failure(time now) noexcept {
    pause_ = now >= healthy_at_ ? time{0} : next_backoff(pause_, pause_min, pause_max);
    healthy_at_ = now + pause_ + healthy_time;
    return pause_;
  }

private:
  static constexpr time pause_min{10}, pause_max{5000}, healthy_time{1000};

  time pause_{0}, healthy_at_ = time::min();
};

}  // namespace posthorn::cluster
