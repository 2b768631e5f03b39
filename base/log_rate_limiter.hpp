// Allows a few log lines of one kind per second, and counts the suppressed ones.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <utility>

namespace posthorn {

class log_rate_limiter {
public:
  static constexpr unsigned lines_max = 20;

  // Returns nullopt if this line must be suppressed, or else the number of lines suppressed since the last
  // logged one. `now` is in milliseconds.
  std::optional<std::uint64_t> take(std::int64_t now) {
    const std::lock_guard guard{mutex_};
    if (now - since_ >= 1000 || now < since_) {
      since_ = now;
      count_ = 0;
    }
    if (++count_ <= lines_max) return std::exchange(left_out_, 0);
    ++left_out_;
    return std::nullopt;
  }

private:
  std::mutex mutex_;
  std::int64_t since_ = 0;
  unsigned count_ = 0;
  std::uint64_t left_out_ = 0;
};

}  // namespace posthorn
