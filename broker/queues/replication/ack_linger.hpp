// Decides how long the acks of a replicated queue wait for a publish, with which they share a round of
// replication. At 40 messages per second, acks that travelled alone caused half of all syncs.
//
// Threads   a plain value. Times are milliseconds.
#pragma once

#include <cstdint>

namespace posthorn {

class ack_linger {
public:
  static constexpr std::int64_t short_time = 5, long_time = 200;

  void on_append(std::int64_t now) noexcept {
    if (!is_flowing(now)) flowing_since_ = now;
    appended_at_ = now;
  }
  // The wait is long only while publishes arrive steadily.
  [[nodiscard]] std::int64_t time_at(std::int64_t now) const noexcept {
    return is_flowing(now) && appended_at_ - flowing_since_ >= steady_after ? long_time : short_time;
  }

private:
  static constexpr std::int64_t steady_after = 1000;

  [[nodiscard]] bool is_flowing(std::int64_t now) const noexcept { return now < appended_at_ + long_time; }

  std::int64_t flowing_since_ = 0, appended_at_ = INT64_MIN;
};

}  // namespace posthorn
