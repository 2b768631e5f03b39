// Lets the groups that one node leads submit their turns together, so that they share frames and syncs.
//
// While several changes with turns await their commits, further turns wait. They go on together after these commits,
// or after `wait_max`, so that a stalled group hardly delays the others. One or two callers never wait.
//
// Threads   the cluster's.
#pragma once

#include "base/result.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

namespace posthorn::cluster {

class change_pacer {
public:
  using work = std::function<void()>;
  // It runs the work later, also without a delay, and only while the pacer exists.
  using scheduler = std::function<void(std::chrono::milliseconds delay, work)>;

  static constexpr std::size_t under_way_max = 2;
  static constexpr std::chrono::milliseconds wait_max{3};

  explicit change_pacer(scheduler schedule) : schedule_{std::move(schedule)} {}

  // No change overtakes those that wait.
  [[nodiscard]] bool is_crowded() const noexcept {
    return under_way_count_ >= under_way_max || !waiting_.empty();
  }
  // Calls `resume` once. It then submits even if the pacer is crowded.
  void wait(work resume) {
    if (waiting_.empty()) resume_after(wait_max);
    waiting_.push_back(std::move(resume));
  }

  void on_submitted() noexcept { ++under_way_count_; }
  void on_committed() {
    on_abandoned();
    // The other commits of the same frame come first.
    if (under_way_count_ + 1 == under_way_max && !waiting_.empty()) resume_after({});
  }
  // The leadership has ended before the commit.
  void on_abandoned() {
    expects(under_way_count_ != 0, "each change ends once");
    --under_way_count_;
  }

private:
  void resume_after(std::chrono::milliseconds delay) {
    schedule_(delay, [this, round = round_] {
      if (round != round_) return;
      ++round_;
      for (const auto& resume : std::exchange(waiting_, {})) resume();
    });
  }

  scheduler schedule_;
  std::vector<work> waiting_;  // Each group has at most one.
  std::size_t under_way_count_ = 0;
  std::uint64_t round_ = 0;  // Work that was scheduled in an earlier round is cancelled.
};

}  // namespace posthorn::cluster
