// A histogram of sampled latencies, with five buckets per power of ten from 0.1 ms to over an hour. That is
// finer than `duration_counts`, because percentiles are read from it.
//
// Threads   a plain value.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>

namespace posthorn {

// The upper bound of each bucket, in nanoseconds. One more bucket counts all longer latencies.
inline constexpr auto latency_bounds = [] {
  constexpr std::array<std::int64_t, 5> steps{10, 16, 25, 40, 63};
  std::array<std::int64_t, 39> out{};
  std::int64_t unit = 10'000;
  for (std::size_t at = 0; at < out.size(); ++at) {
    if (at != 0 && at % steps.size() == 0) unit *= 10;
    out[at] = steps[at % steps.size()] * unit;
  }
  return out;
}();

using latency_buckets = std::array<std::uint64_t, latency_bounds.size() + 1>;

[[nodiscard]] constexpr std::size_t latency_bucket_of(std::int64_t nanoseconds) noexcept {
  return static_cast<std::size_t>(
      std::lower_bound(latency_bounds.begin(), latency_bounds.end(), nanoseconds) - latency_bounds.begin());
}

}  // namespace posthorn
