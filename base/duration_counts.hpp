// A histogram of durations, with buckets as in Prometheus.
//
// Threads   any.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace posthorn {

class duration_counts {
public:
  // The upper bound of each bucket, in nanoseconds. One more bucket counts all longer durations.
  static constexpr std::array<std::int64_t, 20> bounds = {
      100'000,        200'000,        500'000,         1'000'000,       2'000'000,
      5'000'000,      10'000'000,     20'000'000,      50'000'000,      100'000'000,
      200'000'000,    500'000'000,    1'000'000'000,   2'000'000'000,   5'000'000'000,
      10'000'000'000, 30'000'000'000, 100'000'000'000, 600'000'000'000, 3600'000'000'000};

  void note(std::int64_t nanoseconds) noexcept {
    std::size_t at = 0;
    while (at < bounds.size() && nanoseconds > bounds[at]) ++at;
    counts_[at].fetch_add(1, std::memory_order_relaxed);
    sum_.fetch_add(nanoseconds, std::memory_order_relaxed);
  }

  // Returns the count of one bucket. The index `bounds.size()` is the bucket for all longer durations.
  [[nodiscard]] std::uint64_t count(std::size_t at) const noexcept {
    return counts_[at].load(std::memory_order_relaxed);
  }
  // Returns the sum of all durations, in nanoseconds.
  [[nodiscard]] std::int64_t sum() const noexcept { return sum_.load(std::memory_order_relaxed); }

private:
  std::array<std::atomic<std::uint64_t>, bounds.size() + 1> counts_{};
  std::atomic<std::int64_t> sum_{0};
};

}  // namespace posthorn
