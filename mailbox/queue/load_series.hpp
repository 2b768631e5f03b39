// The rates, depth and latency of one queue, kind or node over the last day, at three resolutions. It stores
// a point only for an interval in which something happened.
//
// Time is counted in ticks: intervals of ten seconds since 1970. All nodes therefore use the same intervals.
//
// Threads   a plain value.
// Limits    `size_max` bytes.
#pragma once

#include "mailbox/queue/latency_buckets.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace posthorn {

// Returns a percentile in nanoseconds, interpolated within its bucket; nullopt if there are no samples.
// `share` is 0.99 for p99.
[[nodiscard]] std::optional<double> percentile_of(const latency_buckets& counts, double share);

// The traffic, depth and latencies of one interval.
struct load_sample {
  std::uint64_t in = 0, out = 0;  // messages
  std::uint64_t depth = 0;        // at the end of a tick; for a longer interval, the highest of these
  latency_buckets latency{};

  load_sample& operator+=(const load_sample& other);
};

enum class load_range : std::uint8_t { quarter_hour, hour, day };

struct load_resolution {
  std::int64_t ticks = 0, points = 0;  // the length of an interval, and the number of intervals

  // Returns the first tick of the range whose last interval contains the tick `last`.
  [[nodiscard]] constexpr std::int64_t first_tick(std::int64_t last) const noexcept {
    return (last / ticks - points + 1) * ticks;
  }
};

inline constexpr std::int64_t load_tick_ms = 10'000;
[[nodiscard]] constexpr load_resolution resolution_of(load_range range) noexcept {
  constexpr std::array<load_resolution, 3> all{{{1, 90}, {6, 60}, {90, 96}}};
  return all[static_cast<std::size_t>(range)];
}

class load_series {
public:
  static constexpr std::size_t size_max = 24'600;

  struct point {
    std::uint32_t interval = 0;  // the tick, divided by the length of an interval
    std::uint32_t in = 0, out = 0, depth = 0;
    std::uint32_t depth_before = 0;  // also that of the intervals without a point before this one
    std::array<std::uint16_t, std::tuple_size_v<latency_buckets>> latency{};
  };

  // The depth has been `depth` since the tick `since`, and nothing else has happened.
  load_series(std::int64_t since, std::uint64_t depth) : since_{since}, depth_{depth} {}

  // If the clock was set back, the points after `tick` are dropped.
  void add(std::int64_t tick, const load_sample& sample);
  // Frees the points that are too old at `tick`.
  void expire(std::int64_t tick);

  // Returns one sample for each interval of the range that ends with the tick `last`, the oldest first.
  [[nodiscard]] std::vector<load_sample> read(load_range range, std::int64_t last) const;

  [[nodiscard]] const std::vector<point>& points(load_range range) const noexcept {
    return tiers_[static_cast<std::size_t>(range)];
  }
  // Replaces the points of a range. Returns false if there are too many, or if they are out of order.
  [[nodiscard]] bool restore(load_range range, std::vector<point> saved);

  // Nothing is known before this tick.
  [[nodiscard]] std::int64_t since() const noexcept { return since_; }
  [[nodiscard]] std::uint64_t depth() const noexcept { return depth_; }
  [[nodiscard]] bool empty() const noexcept { return tiers_.back().empty(); }
  // The bytes that its points take.
  [[nodiscard]] std::size_t size() const noexcept;

private:
  std::array<std::vector<point>, 3> tiers_;  // by load_range; the oldest point first
  std::int64_t since_;
  std::uint64_t depth_;
};

// Both ends belong to the span.
struct tick_span {
  std::int64_t first = 0, last = 0;
};

// A copy of what one node has recorded about a queue, a kind or itself.
struct load_recording {
  load_series series;
  std::int64_t first_tick = 0,
               last_tick = 0;  // the node has sampled these, and all between them but the gaps
  bool is_stream = false;
  bool is_limited = false;           // earlier points were dropped at the memory limit
  std::optional<load_series> cpu{};  // only for a node: `in` counts milliseconds of CPU time
  std::vector<tick_span> gaps{};     // the node was down, or has lost these samples in a crash
};

}  // namespace posthorn
