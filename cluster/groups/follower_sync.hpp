// Decides whether a follower is *in sync*: whether it has what its leader had committed a moment ago.
//
// The commit index keeps moving, so the follower has a goal: the commit index of the time at which it reached its last goal.
// It gets in sync by reaching a goal soon, and falls behind if a goal takes long.
//
// Threads   a plain value.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>

namespace posthorn::cluster {

class follower_sync {
public:
  using time = std::chrono::milliseconds;
  static constexpr time joining_lag_max{1000}, lag_max{10'000};

  explicit follower_sync(bool is_in_sync = false) noexcept : is_in_sync_{is_in_sync} {}

  // The follower has the entries up to `match`. A slow network or disk adds `slack` to both limits.
  void on_progress(std::uint64_t match, std::uint64_t commit, time now, time slack) noexcept {
    if (!goal_) goal_ = {commit, now};
    const auto lag = now - goal_->set_at - slack;
    if (match < goal_->index) {
      is_in_sync_ = is_in_sync_ && lag <= lag_max;
      return;
    }
    is_in_sync_ = is_in_sync_ || match >= commit || lag <= joining_lag_max;
    goal_ = {commit, now};
  }

  [[nodiscard]] bool is_in_sync() const noexcept { return is_in_sync_; }

private:
  struct goal {
    std::uint64_t index;
    time set_at;
  };
  std::optional<goal> goal_;
  bool is_in_sync_;
};

}  // namespace posthorn::cluster
