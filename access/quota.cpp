#include "access/quota.hpp"

#include <algorithm>
#include <cmath>

namespace posthorn {

std::optional<std::uint64_t> quota_number(std::optional<std::int64_t> given) noexcept {
  constexpr std::int64_t beyond_any_machine = std::int64_t{1} << 46;
  if (!given || *given < 0) return std::nullopt;
  return static_cast<std::uint64_t>(std::min(*given, beyond_any_machine));
}

quota quota_of(const vhost_limits& limits) noexcept {
  return {quota_number(limits.size_quota), quota_number(limits.rate_quota)};
}

std::uint64_t room_kept_for(std::uint64_t size, std::uint64_t used) noexcept {
  return (size - std::min(size, used)) * quota_disk_factor;
}

rate_turns take_turns(std::chrono::nanoseconds next, std::chrono::nanoseconds now, std::uint64_t rate,
                      std::uint64_t count) noexcept {
  // Another node says `count`. Whatever it says, its turns take an hour at most.
  const auto seconds = std::min(static_cast<double>(count) / static_cast<double>(rate), 3600.0);
  const auto first = std::max(next, now - rate_burst);
  return {first, first + std::chrono::nanoseconds{std::llround(seconds * 1e9)}};
}

}  // namespace posthorn
