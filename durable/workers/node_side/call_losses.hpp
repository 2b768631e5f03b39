// Decides whether a call of an activity is the reason why its workers are lost.
//
// A call may run for hours, so it cannot be isolated until it ends, as a turn is. It is isolated only for a *trial*
// at the start of an attempt. The trial lasts about twice as long as the last attempt ran before its worker was lost.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include "durable/workers/node_side/task_channel.hpp"

#include <algorithm>

namespace posthorn::workers {

class call_losses {
public:
  void add(std::int64_t ran_for) noexcept {
    const bool was_isolated = isolated() != isolation::none;
    const bool has_passed = was_isolated && ran_for > trial_;
    if (was_isolated && !has_passed) ++failed_trials_;
    level_ = has_passed ? suspect_level : level_ + 1;
    // Trials run one at a time, so they stay short until the call has lost many workers.
    trial_ = std::min(trial_min + 2 * ran_for, trial_min << std::min(++count_, 30U));
  }

  [[nodiscard]] unsigned count() const noexcept { return count_; }
  [[nodiscard]] isolation isolated() const noexcept { return isolation_after(level_); }
  [[nodiscard]] std::int64_t trial() const noexcept {
    return isolated() == isolation::none ? trial_min : trial_;
  }
  [[nodiscard]] bool is_poison() const noexcept {
    return level_ >= losses_max || failed_trials_ >= failed_trials_max;
  }

private:
  static constexpr std::int64_t trial_min = 1000;
  static constexpr unsigned suspect_level = 2;
  // A call that waits for a turn in its own worker passes each trial in which it runs alone.
  static constexpr unsigned failed_trials_max = 10;

  unsigned count_ = 0, level_ = 0, failed_trials_ = 0;
  std::int64_t trial_ = trial_min;
};

}  // namespace posthorn::workers
