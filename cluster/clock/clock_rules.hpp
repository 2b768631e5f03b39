// Decides how a member corrects its cluster time after comparing it with that of another member.
//
// Every correction keeps messages longer, never shorter: docs/reference/clocks.md.
//
// Threads   plain functions.
#pragma once

#include <cstdint>

namespace posthorn::cluster {

// How far a member's cluster time can be trusted. The values are sent to other members.
enum class clock_standing : std::uint8_t {
  unknown = 0,    // At the start, the wall clock showed a time before the last one in the store.
  estimated = 1,  // The wall clock has measured how long the node was down, and no majority has agreed yet.
  agreed = 2,  // It has matched a majority, or a member that had. Only a steady clock has advanced it since.
};

// The other member's clock is ahead of this one by `min` to `max` milliseconds. The response took a while,
// and the exact value is unknown.
struct clock_offset {
  std::int64_t min = 0, max = 0;

  // Returns the value closest to 0 that is possible.
  [[nodiscard]] constexpr std::int64_t certain() const noexcept { return min > 0 ? min : max < 0 ? max : 0; }
};

// Cluster times that differ by less than this number of milliseconds count as equal.
inline constexpr std::int64_t cluster_time_tolerance = 1000;

// Returns the milliseconds to add to this member's cluster time.
[[nodiscard]] constexpr std::int64_t clock_correction(clock_standing own, clock_standing other,
                                                      clock_offset offset) noexcept {
  const auto difference = offset.certain();
  if (other < own || (difference > -cluster_time_tolerance && difference < cluster_time_tolerance)) return 0;
  if (other > own) return difference;
  // A steady clock can miss time, as in a paused virtual machine, but it cannot gain any. Of two estimates,
  // the earlier one expires nothing too soon.
  const bool follows_later = own == clock_standing::agreed;
  return (difference > 0) == follows_later ? difference : 0;
}

}  // namespace posthorn::cluster
