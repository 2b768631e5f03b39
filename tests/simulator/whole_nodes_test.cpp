// Histories of whole nodes by chance: tests/README.md says how to run many, or one again.
#include "tests/simulator/trial.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

namespace posthorn::cluster::simulated {

namespace {

std::uint64_t number_in(const char* variable, std::uint64_t otherwise) {
  const char* text = std::getenv(variable);
  return text != nullptr ? std::stoull(text) : otherwise;
}

timeline storm_of(std::uint64_t seed, bool is_traced = false) {
  trial run{seed, seed % 8 < 6 ? 3 : seed % 8 - 2};
  run.all.time.is_traced = is_traced;
  if (const char* defect = std::getenv("SIMULATOR_DEFECT")) run.all.defect = defect;
  run.outcome_of(storm);
  return run.all.time;
}

}  // namespace

TEST_CASE("whole nodes keep their promises in every history", "[storm]") {
  const auto first = number_in("SIMULATOR_SEED", Catch::getSeed());
  const std::uint64_t usual_count = POSTHORN_SIMULATOR_COUNT >= 100 ? 100 : POSTHORN_SIMULATOR_COUNT;
  const auto count = number_in("SIMULATOR_COUNT", std::getenv("SIMULATOR_SEED") != nullptr ? 1 : usual_count);
  // Catch2 keeps what goes to std::cout for its report.
  const auto tell = [](const std::string& line) {
    std::puts(line.c_str());
    std::fflush(stdout);
  };
  tell("whole nodes: SIMULATOR_SEED=" + std::to_string(first) + " SIMULATOR_COUNT=" + std::to_string(count));
  std::map<std::string_view, std::uint64_t> totals;
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("again: SIMULATOR_SEED=" << seed << " build/tests/simulator_test '[storm]'");
    const auto history = storm_of(seed, count == 1);
    if (!history.failure.empty()) tell("seed " + std::to_string(seed) + ": " + history.failure);
    CHECK(history.failure == std::string{});
    for (const auto& [what, total] : history.totals) totals[what] += total;
    totals["virtual seconds"] += static_cast<std::uint64_t>(history.now / 1s);
  }
  for (const auto& [what, total] : totals) tell("  " + std::to_string(total) + " " + std::string{what});
  if (count < 100) return;
  for (const auto* what : {"confirmed", "refused", "delivered with a mark", "answers made certain", "copies",
                           "hand-overs", "wiped disks"}) {
    INFO(what);
    CHECK(totals[what] != 0);
  }
}

TEST_CASE("a wiped node whose disk is full does not start, and joins when it has room", "[start]") {
  trial run{1, 3};
  const auto outcome = run.outcome_of([&](trial&) {
    run.begin();
    run.all.wipe(2);
    run.all.machines[2].drive->log->is_full = true;
    run.all.start(2);
    CHECK(run.all.machines[2].running == nullptr);
    run.finish();
  });
  CHECK(outcome == std::string{});
}

TEST_CASE("a seed stands for one history of whole nodes", "[repeatable]") {
  const auto first = number_in("SIMULATOR_SEED", Catch::getSeed());
  std::uint64_t before = 0;
  for (auto seed = first; seed < first + 2 + POSTHORN_SIMULATOR_COUNT / 30; ++seed) {
    INFO("SIMULATOR_SEED=" << seed);
    const auto once = storm_of(seed).fingerprint;
    CHECK(storm_of(seed).fingerprint == once);
    CHECK(std::exchange(before, once) != once);
  }
}

}  // namespace posthorn::cluster::simulated
