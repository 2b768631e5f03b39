#include "base/downtime.hpp"

#include <catch2/catch_test_macros.hpp>

#include <vector>

namespace posthorn::downtime_test {

TEST_CASE("a duration leaves out the stops that it spans", "[downtime]") {
  downtime stops;
  stops.add(100, 200);
  stops.add(210, 300);
  CHECK(stops.end_of(90, 10) == 100);
  CHECK(stops.end_of(90, 15) == 205);
  CHECK(stops.end_of(90, 25) == 305);
  CHECK(stops.end_of(150, 5) == 205);
  CHECK(stops.end_of(300, 5) == 305);
  CHECK(stops.end_of(90, INT64_MAX) == INT64_MAX);
  CHECK(stops.shifted(1000).end_of(1090, 25) == 1305);
}

TEST_CASE("a clock that goes back takes back the stops after its new time", "[downtime]") {
  auto stops = downtime::unknown_before(50);
  stops.add(100, 200);
  stops.add(210, 300);
  stops.add(310, 150);
  CHECK(stops.numbers() == std::vector<std::int64_t>{50, 100, 150});
  stops.add(160, 20);
  CHECK(stops == downtime::unknown_before(20));
}

TEST_CASE("a new member takes the stops of an older one, and keeps its own", "[downtime]") {
  auto older = downtime::unknown_before(10), newer = downtime::unknown_before(500);
  older.add(100, 200);
  older.add(450, 550);
  newer.add(600, 700);
  CHECK(newer.end_of(20, 10) == 510);
  older.complete_from(newer);
  CHECK(older.numbers() == std::vector<std::int64_t>{10, 100, 200, 450, 550});
  newer.complete_from(older);
  CHECK(newer.numbers() == std::vector<std::int64_t>{10, 100, 200, 450, 500, 600, 700});
}

TEST_CASE("many stops end no duration early, and still let it end", "[downtime]") {
  constexpr std::int64_t count = 1000, end = count * 100;
  downtime stops;
  for (std::int64_t at = 0; at < end; at += 100) stops.add(at + 90, at + 100);
  CHECK(stops.numbers().size() == 1 + 2 * downtime::stops_max);
  CHECK(stops.end_of(0, count * 90 + 1) == end + 1);
  for (std::int64_t at = 0; at < end; at += 100) {
    const auto run_since = (end - at) / 100 * 90;
    CHECK(stops.end_of(at, run_since + 1) > end);
    CHECK(stops.end_of(at, run_since + 1) < end + 1000);
  }
}

TEST_CASE("only possible numbers are read as stops", "[downtime]") {
  downtime stops;
  stops.add(100, 200);
  CHECK(downtime::of_numbers(stops.numbers()) == stops);
  for (const auto& wrong : std::vector<std::vector<std::int64_t>>{
           {}, {1, 2}, {1, 3, 2}, {INT64_MIN}, {1, 2, INT64_MAX}, std::vector<std::int64_t>(1001)})
    CHECK(!downtime::of_numbers(wrong));
}

}  // namespace posthorn::downtime_test
