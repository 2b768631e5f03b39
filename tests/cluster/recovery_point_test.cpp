#include "cluster/standby/recovery_point.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::cluster {
namespace {

using moment = recovery_point::time;

constexpr group_id the_schema{0}, first_group{1}, second_group{2};

recovery_point with_one_group_at(moment reached) {
  recovery_point point;
  point.define({first_group});
  for (const auto group : {the_schema, first_group}) {
    point.on_mark(group, 1, reached);
    point.on_held(group, 1);
  }
  return point;
}

}  // namespace

TEST_CASE("a standby has no recovery point until every log has reached a mark", "[standby]") {
  recovery_point point;
  point.define({first_group});
  point.on_mark(the_schema, 3, moment{100});
  point.on_held(the_schema, 3);
  point.on_held(first_group, 0);
  CHECK_FALSE(point.moment());
  CHECK(point.moment({first_group}) == moment{100});
}

TEST_CASE("the recovery point is the oldest moment that a log has reached", "[standby]") {
  auto point = with_one_group_at(moment{100});
  point.on_mark(first_group, 5, moment{200});
  point.on_mark(first_group, 9, moment{300});
  point.on_mark(the_schema, 1, moment{400});
  point.on_held(the_schema, 1);
  point.on_held(first_group, 4);
  CHECK(point.moment() == moment{100});
  point.on_held(first_group, 8);
  CHECK(point.moment() == moment{200});
  point.on_held(first_group, 9);
  CHECK(point.moment() == moment{300});
}

TEST_CASE("a new group holds the recovery point where the schema was without it", "[standby]") {
  auto point = with_one_group_at(moment{100});
  point.define({first_group, second_group});
  for (const auto group : {the_schema, first_group}) {
    point.on_mark(group, 2, moment{200});
    point.on_held(group, 2);
  }
  CHECK(point.moment() == moment{100});
  point.define({first_group});
  CHECK(point.moment() == moment{200});
}

TEST_CASE("a group that waits for its copy ends the recovery point, also one of an earlier run",
          "[standby]") {
  recovery_point point{moment{-5000}};
  point.define({first_group});
  CHECK(point.moment() == moment{-5000});
  point.on_held(first_group, std::nullopt);
  CHECK_FALSE(point.moment());
}

TEST_CASE("a standby that lacks more than its marks can hold never claims too much", "[standby]") {
  auto point = with_one_group_at(moment{1});
  constexpr std::int64_t last = 3 * recovery_point::open_marks_max;
  for (std::int64_t at = 2; at <= last; ++at)
    point.on_mark(first_group, static_cast<std::uint64_t>(at), moment{at});
  for (std::int64_t at = 2; at <= last; ++at) {
    point.on_held(first_group, static_cast<std::uint64_t>(at));
    REQUIRE(point.moment({the_schema}) <= moment{at});
  }
  CHECK(point.moment({the_schema}) == moment{last});
}

}  // namespace posthorn::cluster
