// Decides which date a member uses, given the wall clocks of the voters: docs/reference/clocks.md.
//
// Time      milliseconds. Each clock is given as its offset from this member's steady clock. A measurement
//           therefore stays valid while time passes, and when this member's wall clock jumps.
// Threads   a plain function.
#pragma once

#include "cluster/clock/clock_rules.hpp"

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <optional>
#include <vector>

namespace posthorn::cluster {

struct date_evidence {
  std::int64_t own_wall = 0;
  std::optional<std::int64_t> in_use{};  // nullopt if no known member has a confirmed date
  std::size_t voter_count = 0;
  std::vector<clock_offset> walls{};  // of the voters that have responded, and of this member if it votes
};

// Returns nullopt if the member has no date yet, and knows too few clocks to choose one.
[[nodiscard]] inline std::optional<std::int64_t> choose_date(date_evidence known) {
  const auto majority = known.voter_count / 2 + 1;
  if (known.walls.size() < majority) return known.in_use;
  // Returning to the wall clock needs a closer match than staying with it, so that the date does not flap.
  constexpr std::int64_t return_tolerance = 1000, stay_tolerance = 2000;
  const auto own = known.own_wall;
  const auto tolerance =
      std::abs(known.in_use.value_or(own) - own) < return_tolerance ? stay_tolerance : return_tolerance;
  const auto agreeing = std::ranges::count_if(known.walls, [&](const clock_offset& one) {
    return one.min - tolerance <= own && own <= one.max + tolerance;
  });
  if (static_cast<std::size_t>(agreeing) >= majority) return own;
  // The date moves only as far as a majority of the clocks is certainly ahead of it, or behind it.
  std::ranges::sort(known.walls, std::greater{}, &clock_offset::min);
  const auto earliest = known.walls[majority - 1].min;
  std::ranges::sort(known.walls, std::less{}, &clock_offset::max);
  const auto latest = known.walls[majority - 1].max;
  return std::clamp(known.in_use.value_or(earliest), earliest, latest);
}

}  // namespace posthorn::cluster
