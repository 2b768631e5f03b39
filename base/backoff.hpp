// Exponential back-off. A delay is a `std::chrono::duration` or a number, and is never negative.
//
// Threads   pure functions. A caller that needs jitter adds it from its own random source.
#pragma once

#include <algorithm>
#include <cstdint>
#include <type_traits>

namespace posthorn {

// Returns `first * 2^doublings`, or `maximum` if that is smaller. It never overflows.
template <class Delay>
[[nodiscard]] constexpr Delay backoff_delay(Delay first, std::uint32_t doublings,
                                            std::type_identity_t<Delay> maximum) noexcept {
  auto delay = std::min(first, maximum);
  for (; doublings > 0 && delay > Delay{} && delay < maximum; --doublings)
    delay += std::min(delay, maximum - delay);
  return delay;
}

// Returns the delay that follows `previous`. A `previous` of zero gives `minimum`.
template <class Delay>
[[nodiscard]] constexpr Delay next_backoff(Delay previous, std::type_identity_t<Delay> minimum,
                                           std::type_identity_t<Delay> maximum) noexcept {
  return std::max(minimum, backoff_delay(previous, 1, maximum));
}

}  // namespace posthorn
