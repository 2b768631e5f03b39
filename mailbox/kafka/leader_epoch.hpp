// A partition begins a leader epoch only when it may have lost records. The epoch is the date of that moment, in
// seconds. The date of a committed offset therefore shows which truncations came after it.
#pragma once

#include <algorithm>
#include <cstdint>

namespace posthorn::kafka {

// Earlier releases counted minutes since 1970, so their epochs are below this.
inline constexpr std::int32_t dated_epoch_min = 100'000'000;

// `date` is cluster time in milliseconds. Seconds are counted from 2020, and fit until 2088.
[[nodiscard]] constexpr std::int32_t epoch_of_date(std::int64_t date) noexcept {
  constexpr std::int64_t start_of_2020 = 1'577'836'800;
  return static_cast<std::int32_t>(
      std::clamp<std::int64_t>(std::max(date / 1000 - start_of_2020, date / 60'000), 0, INT32_MAX));
}

// Returns true if the partition's current epoch began after the commit. An epoch from the future comes from a wrong
// clock, and says nothing about the order.
[[nodiscard]] constexpr bool began_after_commit(std::int32_t epoch, std::int64_t committed_at,
                                                std::int64_t now) noexcept {
  constexpr std::int64_t clock_tolerance = 60'000;
  return epoch > epoch_of_date(committed_at) && epoch <= epoch_of_date(now + clock_tolerance);
}

}  // namespace posthorn::kafka
