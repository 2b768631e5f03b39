// Detects a backlog that grows steadily. It compares the lowest depth of consecutive windows, so a burst,
// which raises that depth once, does not count.
//
// Threads   a plain value.
#pragma once

#include <algorithm>
#include <cstdint>

namespace posthorn {

class backlog_growth {
public:
  // Times are in milliseconds.
  static constexpr std::int64_t window = 20'000;
  static constexpr std::int64_t messages_min = 100;
  // Growth by less than 5 % of the arrivals may be noise, and needs `windows_min_if_slight`.
  static constexpr std::int64_t windows_min = 3, windows_min_if_slight = 9;

  // Call this every few seconds while the queue is in use. `published` counts all messages that have arrived.
  void note(std::int64_t now, std::int64_t depth, std::int64_t published) noexcept {
    lowest_ = std::min(lowest_, depth);
    const auto passed = now - window_start_;
    if (passed >= 0 && passed < window) return;
    const bool has_paused = passed < 0 || passed >= 3 * window;
    if (has_paused || lowest_ <= lowest_before_) {
      windows_ = 0;
      start_ = {now, depth, published};
    } else {
      ++windows_;
    }
    const auto grown = depth - start_.depth;
    const bool is_slight = grown * 20 < published - start_.published;
    is_growing_ = windows_ >= (is_slight ? windows_min_if_slight : windows_min) && grown >= messages_min &&
                  depth > lowest_;
    lowest_before_ = has_paused ? depth : lowest_;
    lowest_ = depth;
    window_start_ = now;
  }

  // The verdict at the end of the last window.
  [[nodiscard]] bool is_growing() const noexcept { return is_growing_; }
  // The time and the depth at which the growth began.
  [[nodiscard]] std::int64_t since() const noexcept { return start_.at; }
  [[nodiscard]] std::int64_t depth_at_start() const noexcept { return start_.depth; }

private:
  struct start {
    std::int64_t at = 0, depth = 0, published = 0;
  };

  start start_;
  std::int64_t window_start_ = -3 * window, lowest_ = 0, lowest_before_ = 0, windows_ = 0;
  bool is_growing_ = false;
};

}  // namespace posthorn
