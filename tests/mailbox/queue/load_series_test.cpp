#include "mailbox/queue/load_series.hpp"

#include "mailbox/queue/load_table.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace load_series_test {

using namespace posthorn;

constexpr std::int64_t day = 8640, start = 20'000 * day;

TEST_CASE("a longer interval has the sum of the messages and the highest depth of its ticks", "[history]") {
  load_series series{start, 0};
  series.add(start, {10, 4, 6});
  series.add(start + 1, {50, 0, 56});
  series.add(start + 2, {0, 55, 1});
  const auto ticks = series.read(load_range::quarter_hour, start + 2);
  REQUIRE(ticks.size() == 90);
  CHECK(ticks[88].in == 50);
  CHECK(ticks[89].depth == 1);
  for (const auto range : {load_range::hour, load_range::day}) {
    const auto last = series.read(range, start + 2).back();
    CHECK(last.in == 60);
    CHECK(last.out == 59);
    CHECK(last.depth == 56);
  }
}

TEST_CASE("idle intervals keep the depth and take no memory", "[history]") {
  load_series series{start, 7};
  CHECK(series.size() == 0);
  series.add(start + 10, {3, 0, 10});
  series.add(start + 20, {0, 10, 0});
  const auto ticks = series.read(load_range::quarter_hour, start + 89);
  CHECK(ticks[9].depth == 7);
  CHECK(ticks[15].depth == 10);
  CHECK(ticks[15].in == 0);
  CHECK(ticks[89].depth == 0);
  series.expire(start + 20 + day);
  CHECK(series.empty());
  CHECK(series.size() == 0);
}

TEST_CASE("a series that is busy for days stays within its size, and keeps its percentiles", "[history]") {
  load_series series{start, 0};
  load_sample busy{1, 1, 1};
  busy.latency[latency_bucket_of(700'000)] = 97'000;
  busy.latency[latency_bucket_of(70'000'000)] = 3000;
  for (auto tick = start; tick < start + 2 * day; ++tick) series.add(tick, busy);
  CHECK(series.size() <= load_series::size_max);
  const auto oldest = series.read(load_range::day, start + 2 * day - 1).front();
  CHECK(oldest.in == 90);
  CHECK(percentile_of(oldest.latency, 0.5) > 630e3);
  CHECK(percentile_of(oldest.latency, 0.5) < 1e6);
  CHECK(percentile_of(oldest.latency, 0.99) > 63e6);
  CHECK(percentile_of(oldest.latency, 0.99) < 100e6);
  CHECK(!percentile_of({}, 0.5));
}

TEST_CASE("a series goes on after the clock was set back", "[history]") {
  load_series series{start, 0};
  series.add(start + 50, {9, 0, 9});
  series.add(start + 5, {2, 0, 11});
  const auto ticks = series.read(load_range::quarter_hour, start + 89);
  CHECK(ticks[5].in == 2);
  CHECK(ticks[50].in == 0);
}

TEST_CASE("at its limit, the table keeps the whole history of the busiest queues", "[history]") {
  load_table table{150'000};
  std::size_t largest = 0;
  for (auto tick = start; tick < start + 100; ++tick) {
    for (std::uint64_t queue = 1; queue <= 1000; ++queue) {
      table.add({queue}, tick, {queue % 200 == 0 ? 500U : 1U}, {tick, 0});
      largest = std::max(largest, table.size());
    }
    table.end_round(tick);
  }
  CHECK(largest <= table.size_max());
  CHECK(table.dropped_count() > 0);
  for (std::uint64_t queue = 200; queue <= 1000; queue += 200) {
    REQUIRE(table.find({queue}) != nullptr);
    CHECK(table.find({queue})->since() == start);
  }
}

TEST_CASE("the table has nothing for a queue that is idle or deleted", "[history]") {
  load_table table{100'000};
  table.keep({1}, start, 40);
  table.add({2}, start, {5, 0, 5}, {start, 0});
  table.end_round(start);
  CHECK(table.count() == 1);
  table.keep({1}, start + 1, 40);
  table.end_round(start + 1);
  CHECK(table.size() == 0);
}

}  // namespace load_series_test
