// The stretches of time in which a node was stopped. Retention leaves them out: docs/reference/clocks.md.
//
// Time      milliseconds of one clock, which the owner chooses.
// Limits    beyond `stops_max`, the shortest stop joins the next one. That keeps the total, and makes nothing older.
// Threads   a plain value.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace posthorn {

class downtime {
public:
  static constexpr std::size_t stops_max = 64;

  // The node has never been stopped.
  downtime() = default;
  // Nothing is known about the time before, so all of it counts as stopped.
  [[nodiscard]] static downtime unknown_before(std::int64_t time);

  // Returns when the node has run for `duration` after `since`, unless it stops again; INT64_MAX if never.
  [[nodiscard]] std::int64_t end_of(std::int64_t since, std::int64_t duration) const noexcept;
  // Returns the same stops on a clock that is this far ahead.
  [[nodiscard]] downtime shifted(std::int64_t by) const;

  // Replaces whatever was recorded from `from` on. If `until` is earlier, the clock has gone back to it.
  void add(std::int64_t from, std::int64_t until);
  // Takes what `other` knows about the time before this one's knowledge begins.
  void complete_from(const downtime& other);

  // For the store and for other members: the start of its knowledge, and then both ends of each stop.
  [[nodiscard]] std::vector<std::int64_t> numbers() const;
  // Returns nullopt unless `numbers` could have returned these.
  [[nodiscard]] static std::optional<downtime> of_numbers(std::span<const std::int64_t> all);

  friend bool operator==(const downtime&, const downtime&) = default;

private:
  // No clock reaches this, and sums of a few such times do not overflow.
  static constexpr std::int64_t time_max = std::int64_t{1} << 60U;

  struct stop {
    std::int64_t from = 0, until = 0;
    friend bool operator==(const stop&, const stop&) = default;
  };

  void forget_from(std::int64_t time);
  void keep_limit();

  std::int64_t known_since_ = -time_max;
  std::vector<stop> stops_;  // They are in order, do not overlap, and none begins before `known_since_`.
};

}  // namespace posthorn
