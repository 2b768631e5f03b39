// The shared state of one move: it reports its progress here, and learns whether to pause or stop.
//
// Threads   any.
#pragma once

#include "management/views/repair_view.hpp"

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <optional>
#include <utility>

namespace posthorn {

class move_progress {
public:
  using state = http::move_state;

  explicit move_progress(http::move_status first) : status_{std::move(first)} {}

  [[nodiscard]] http::move_status status() const {
    const std::lock_guard guard{mutex_};
    return status_;
  }
  [[nodiscard]] bool is_over() const { return status().state > state::paused; }

  void steer(state wanted) {
    const std::lock_guard guard{mutex_};
    if (wanted_ != state::stopped) wanted_ = wanted;
    changed_.notify_all();
  }

  // Waits up to `most` for the move to end. Returns an error if it failed before it changed anything.
  [[nodiscard]] result<http::move_status> await_end(std::chrono::milliseconds most) {
    std::unique_lock lock{mutex_};
    changed_.wait_for(lock, most, [this] { return status_.state > state::paused; });
    if (failure_ && status_.sent == 0) return *failure_;
    return status_;
  }

  // --- called by the move itself ---

  template <class Change>
  void note(const Change& change) {
    const std::lock_guard guard{mutex_};
    change(status_);
  }

  // Waits until `not_before`, and while the move is paused. Returns false if the move has to stop.
  [[nodiscard]] bool may_go_on(std::chrono::steady_clock::time_point not_before = {}) {
    std::unique_lock lock{mutex_};
    changed_.wait_until(lock, not_before, [this] { return wanted_ != state::running; });
    status_.state = state::paused;
    changed_.wait(lock, [this] { return wanted_ != state::paused; });
    status_.state = state::running;
    has_stopped_ = wanted_ == state::stopped;
    return !has_stopped_;
  }

  void end(const result<void>& outcome) {
    const std::lock_guard guard{mutex_};
    status_.state = !outcome ? state::failed : has_stopped_ ? state::stopped : state::done;
    if (!outcome) {
      failure_ = outcome.error();
      status_.why = failure_->text;
    }
    changed_.notify_all();
  }

private:
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  http::move_status status_;
  state wanted_ = state::running;
  bool has_stopped_ = false;
  std::optional<error> failure_;
};

}  // namespace posthorn
