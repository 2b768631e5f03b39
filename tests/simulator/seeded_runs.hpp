// Runs simulated histories for a fixed range of seeds. tests/README.md describes the variables that change the range.
#pragma once

#include "cluster/simulator/world.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdlib>

namespace posthorn::cluster::simulated::seeded {

using history = std::function<timeline(std::uint64_t seed)>;

// Runs a thirtieth of the seeds in a build that is not optimized, but at least one. Returns their number.
inline std::uint64_t check_seeds(std::uint64_t usual_count, const history& play) {
  const char* const given_seed = std::getenv("SIMULATOR_SEED");
  const char* const given_count = std::getenv("SIMULATOR_COUNT");
  const std::uint64_t first = given_seed != nullptr ? std::stoull(given_seed) : 1;
  std::uint64_t count = POSTHORN_SIMULATOR_COUNT >= 100 ? usual_count : 1 + usual_count / 30;
  if (given_seed != nullptr) count = 1;
  if (given_count != nullptr) count = std::stoull(given_count);
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("SIMULATOR_SEED=" << seed);
    CHECK(play(seed).failure == std::string{});
  }
  return count;
}

inline void check_repeatable(const history& play) {
  check_seeds(1, [&](std::uint64_t seed) {
    auto once = play(seed);
    CHECK(play(seed).fingerprint == once.fingerprint);
    return once;
  });
}

// Runs until `is_done` returns true, and returns the number of scheduler steps that this took.
inline std::size_t count_steps(world& all, const std::function<bool()>& is_done) {
  std::size_t count = 0;
  const auto counting = [&] {
    ++count;
    return is_done();
  };
  if (!all.run_until(60s, counting)) throw std::runtime_error{"the measured work does not end"};
  return count;
}

inline void run_fewer_steps_than(world& all, std::size_t count) {
  auto left = all.time.chance.below(count);
  all.run_until(60s, [&] { return left-- == 0; });
}

}  // namespace posthorn::cluster::simulated::seeded
