#include "base/backoff.hpp"

#include <catch2/catch_test_macros.hpp>

TEST_CASE("a back-off doubles between its bounds, and never overflows", "[backoff]") {
  using posthorn::backoff_delay;
  using posthorn::next_backoff;
  for (unsigned doublings = 0; doublings < 12; ++doublings)
    CHECK(backoff_delay(5, doublings, 999) == std::min(5 << doublings, 999));
  for (int previous = 0; previous < 30; ++previous)
    CHECK(next_backoff(previous, 5, 21) == std::clamp(2 * previous, 5, 21));
  CHECK(backoff_delay(7, 0, 3) == 3);
  CHECK(backoff_delay(0, UINT32_MAX, 3) == 0);
  CHECK(backoff_delay(3, UINT32_MAX, INT32_MAX) == INT32_MAX);
}
