// How a member corrects its cluster time.
#include "cluster/clock/clock_rules.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdint>

namespace clock_rules_test {

using namespace posthorn::cluster;
using enum clock_standing;

constexpr std::int64_t hour = 3'600'000;
constexpr clock_offset ahead{hour, hour + 10}, behind{-hour - 10, -hour};

TEST_CASE("a member takes the time of one that is trusted more, and ignores one that is trusted less",
          "[clock_rules]") {
  CHECK(clock_correction(estimated, agreed, ahead) == hour);
  CHECK(clock_correction(estimated, agreed, behind) == -hour);
  CHECK(clock_correction(unknown, estimated, ahead) == hour);
  CHECK(clock_correction(agreed, estimated, ahead) == 0);
  CHECK(clock_correction(agreed, estimated, behind) == 0);
  CHECK(clock_correction(estimated, unknown, behind) == 0);
}

TEST_CASE("of two members that have just started, the later one goes back", "[clock_rules]") {
  CHECK(clock_correction(estimated, estimated, behind) == -hour);
  CHECK(clock_correction(estimated, estimated, ahead) == 0);
}

TEST_CASE("of two members that had agreed, the one that has missed time catches up", "[clock_rules]") {
  CHECK(clock_correction(agreed, agreed, ahead) == hour);
  CHECK(clock_correction(agreed, agreed, behind) == 0);
}

TEST_CASE("neither a small difference nor a slow response corrects anything", "[clock_rules]") {
  CHECK(clock_correction(estimated, agreed, {900, 950}) == 0);
  CHECK(clock_correction(estimated, agreed, {-hour, 5}) == 0);
  CHECK(clock_correction(agreed, agreed, {-5, hour}) == 0);
}

}  // namespace clock_rules_test
