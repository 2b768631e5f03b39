#include "mailbox/routing/exchange_stats.hpp"
#include "base/duration_counts.hpp"
#include "mailbox/routing/topology.hpp"

#include <catch2/catch_approx.hpp>
#include <catch2/catch_test_macros.hpp>

#include <thread>
#include <vector>

namespace exchange_stats_test {

using namespace posthorn;
using Catch::Approx;

TEST_CASE("an exchange counts what several publishers bring at once", "[rates]") {
  exchange_stats figures;
  std::vector<std::thread> publishers;
  for (int i = 0; i < 4; ++i) {
    publishers.emplace_back([&] {
      for (std::int64_t now = 10'000; now < 20'000; now += 10) figures.add(now, 1, 3);
    });
  }
  for (auto& each : publishers) each.join();
  CHECK(figures.numbers() == exchange_stats::change::numbers{4000, 12'000});
}

TEST_CASE("the rate of an exchange is that of the last seconds", "[rates]") {
  exchange_stats figures;
  for (std::int64_t now = 10'000; now < 30'000; now += 10) figures.add(now, 1, 2);
  const auto rates = figures.rates(30'000);
  CHECK(rates[0] == Approx(100).epsilon(0.05));
  CHECK(rates[1] == Approx(200).epsilon(0.05));
  CHECK(figures.rates(60'000)[0] == 0);
}

TEST_CASE("copies of a topology share the figures of an exchange, and a new exchange has its own",
          "[topology]") {
  topology first{"/"};
  topology::changes changes;
  const auto declare = [&] { return first.on(declare_exchange{.name = "x", .type = "direct"}, changes); };
  REQUIRE_FALSE(declare());
  const auto copy = first;
  first.find_exchange("x")->figures->add(1, 5, 5);
  CHECK(copy.find_exchange("x")->figures->numbers()[0] == 5);
  REQUIRE_FALSE(first.on(delete_exchange{"x"}, changes));
  REQUIRE_FALSE(declare());
  CHECK(first.find_exchange("x")->figures->numbers()[0] == 0);
}

TEST_CASE("durations are counted by classes", "[metrics]") {
  duration_counts counts;
  counts.note(100'000);  // the end of the first class belongs to it
  counts.note(100'001);
  counts.note(INT64_C(4'000'000'000'000));
  CHECK(counts.count(0) == 1);
  CHECK(counts.count(1) == 1);
  CHECK(counts.count(duration_counts::bounds.size()) == 1);
  CHECK(counts.sum() == INT64_C(4'000'000'200'001));
}

}  // namespace exchange_stats_test
