// Pseudo-random numbers that are reproducible on every platform, unlike the standard library's distributions.
#pragma once

#include <chrono>
#include <cstdint>

namespace posthorn {

// Returns the next number of a SplitMix64 sequence. Any state is a valid seed.
inline std::uint64_t next_random(std::uint64_t& state) noexcept {
  state += 0x9e3779b97f4a7c15ULL;
  auto bits = state;
  bits = (bits ^ (bits >> 30U)) * 0xbf58476d1ce4e5b9ULL;
  bits = (bits ^ (bits >> 27U)) * 0x94d049bb133111ebULL;
  return bits ^ (bits >> 31U);
}

// Lengthens a delay by a random fraction of up to `jitter`, so that things that failed together do not retry
// together, or in step with what they wait for.
template <class Duration>
std::chrono::nanoseconds with_jitter(Duration pause, double jitter, std::uint64_t random) noexcept {
  const double part = jitter * static_cast<double>(random >> 11U) * 0x1p-53;
  const std::chrono::duration<double, std::nano> exact{pause};
  return std::chrono::duration_cast<std::chrono::nanoseconds>(exact * (1 + part));
}

}  // namespace posthorn
