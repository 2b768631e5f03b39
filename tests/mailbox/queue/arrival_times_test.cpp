#include "mailbox/queue/arrival_times.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdint>

namespace arrival_times_test {

using posthorn::arrival_times;
using posthorn::sequence;

TEST_CASE("when a message came is known to a quarter of its age", "[arrivals]") {
  arrival_times times;
  constexpr std::int64_t begin = 1'000'000, end = begin + 10 * 60 * 1000;
  // Ten messages each millisecond, for ten minutes.
  const auto came = [](std::uint64_t message) {
    return begin + static_cast<std::int64_t>((message - 1) / 10);
  };
  std::uint64_t last = 0;
  for (auto now = begin; now < end; ++now) times.note({last += 10}, now);
  for (std::uint64_t message = 1; message <= last; message += 997) {
    const auto told = times.time_of({message});
    const auto age = end - came(message);
    INFO("message " << message);
    REQUIRE(told >= came(message));
    REQUIRE((told - came(message)) * 4 <= age + 4);
  }
  CHECK(times.time_of({last + 1}) == 0);
}

TEST_CASE("what is gone takes no place among the moments", "[arrivals]") {
  arrival_times times;
  for (std::int64_t now = 1; now <= 200; ++now) times.note({static_cast<std::uint64_t>(now)}, now);
  times.forget_before({190});
  CHECK(times.time_of({190}) == 190);
  CHECK(times.time_of({200}) == 200);
  CHECK(times.time_of({1}) == 190);  // nobody asks
}

}  // namespace arrival_times_test
