// Where the offsets of a stream continue after a recovery, a promotion or a restore.
//
// Readers may have seen offsets that the surviving copy lacks, and nobody knows how many. The stream therefore
// skips to the current date in microseconds. No stream has counted that far, since none takes a million
// messages a second for its whole life, and a second restore of the same backup skips further than the first.
// Such offsets stay below 2^53, which JavaScript can count to, until the year 2255.
//
// Threads   plain functions.
#pragma once

#include "mailbox/message/ids.hpp"

#include <algorithm>
#include <cstdint>

namespace posthorn {

// A gap is at least this wide, even if the wall clock is wrong.
inline constexpr std::uint64_t stream_gap_min = std::uint64_t{1} << 32U;

// Returns the last sequence that counts as used. `date` is in milliseconds since 1970.
[[nodiscard]] constexpr sequence end_of_stream_gap(sequence used, std::int64_t date) noexcept {
  constexpr std::int64_t date_max = (std::int64_t{1} << 53U) / 1000;
  const auto microseconds = static_cast<std::uint64_t>(std::clamp<std::int64_t>(date, 0, date_max)) * 1000;
  return {std::max(used.value + stream_gap_min, microseconds)};
}

}  // namespace posthorn
