#include "base/recent_change.hpp"

#include <catch2/catch_approx.hpp>
#include <catch2/catch_test_macros.hpp>

namespace recent_change_test {

using Catch::Approx;
using posthorn::recent_change;

TEST_CASE("a rate is that of the last seconds, whoever looks and whenever", "[rates]") {
  constexpr std::int64_t start = 1'000'000;
  recent_change<1> change;
  std::int64_t count = 0;
  const auto rate = [&](std::int64_t now) { return change.per_second(now, {count})[0]; };
  CHECK(rate(start) == 0);
  for (std::int64_t ms = 0; ms < 20'000; ms += 100) {
    if (change.is_due(start + ms)) change.mark(start + ms, {count});
    count += 10;
    if (ms > 5'000) CHECK(rate(start + ms) == Approx(100).epsilon(0.05));
  }
  CHECK(rate(start + 40'000) == 0);

  // What comes after a pause is not spread over it.
  REQUIRE(change.is_due(start + 100'000));
  change.mark(start + 100'000, {count});
  count += 250;
  CHECK(rate(start + 100'000) == Approx(100));
  CHECK(rate(start + 101'000) > 50);
}

TEST_CASE("what gets less has a rate below zero", "[rates]") {
  recent_change<2> change;
  change.mark(10'000, {100, 0});
  const auto rates = change.per_second(11'000, {30, 7});
  CHECK(rates[0] < 0);
  CHECK(rates[1] > 0);
}

}  // namespace recent_change_test
