// How a member corrects its cluster time.
#include "cluster/clock/clock_rules.hpp"
#include "cluster/clock/date_rules.hpp"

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

// The other clocks are measured with a round trip of a second.
constexpr clock_offset right{-500, 500}, wrong{hour - 500, hour + 500}, own_right{0, 0},
    own_wrong{hour, hour};

TEST_CASE("a minority of the wall clocks does not move the date", "[clock_rules]") {
  CHECK(choose_date({hour, 0, 3, {own_wrong, right, right}}) == 0);
  CHECK(choose_date({hour, 0, 3, {own_wrong, right}}) == 0);
  CHECK(choose_date({hour, 0, 3, {own_wrong}}) == 0);
  CHECK(choose_date({hour, 0, 5, {own_wrong, wrong, right}}) == 0);
  CHECK(choose_date({0, 0, 2, {own_right, wrong}}) == 0);
}

TEST_CASE("the date follows a majority of the wall clocks", "[clock_rules]") {
  CHECK(choose_date({hour, 0, 1, {own_wrong}}) == hour);
  CHECK(choose_date({hour, 0, 3, {own_wrong, wrong}}) == hour);
  CHECK(choose_date({0, 0, 3, {own_right, wrong, wrong}}) == wrong.min);
  CHECK(choose_date({hour, hour, 3, {own_wrong, right, right}}) == right.max);
}

TEST_CASE("members that start wait for a majority, and take the earlier date in doubt", "[clock_rules]") {
  CHECK_FALSE(choose_date({hour, {}, 3, {own_wrong}}).has_value());
  CHECK(choose_date({hour, {}, 3, {own_wrong, right}}) == right.min);
}

}  // namespace clock_rules_test
