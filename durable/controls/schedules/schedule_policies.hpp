// The policies of a schedule: see docs/services/schedules.md.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace posthorn {

// Says what happens to a time that comes while the previous run has not ended.
enum class overlap_policy : std::uint8_t {
  skip,    // it does not fire
  allow,   // it fires
  queue,   // it waits for the end of that run
  cancel,  // it cancels that run, and waits for its end
};
// Says which times still fire after their grace period.
enum class missed_policy : std::uint8_t { latest, all, skip };

// These are the names in JSON, in the order of the enumerators.
inline constexpr std::array<std::string_view, 4> overlap_policy_names{"skip", "allow", "queue", "cancel"};
inline constexpr std::array<std::string_view, 3> missed_policy_names{"latest", "all", "skip"};

}  // namespace posthorn
