#include "gateway/amqp10/flow_control.hpp"
#include "gateway/amqp10/unsettled.hpp"

#include <catch2/catch_test_macros.hpp>

#include <vector>

namespace posthorn::amqp10 {

TEST_CASE("a disposition's range may cross the wrap-around of delivery ids", "[amqp10]") {
  using tags = std::vector<std::uint64_t>;
  unsettled_deliveries unsettled{UINT32_MAX - 1};
  for (const auto tag : tags{1, 2, 0, 4}) unsettled.add(tag, 0);
  CHECK(unsettled.add(5, 0) == 2);
  const auto take = [&](std::uint32_t first, std::uint32_t last) {
    tags taken;
    const auto examined = unsettled.remove_if(first, last, [&](std::uint32_t, const auto& one) {
      taken.push_back(one.tag);
      return true;
    });
    CHECK(examined <= 5);
    return taken;
  };
  CHECK(take(3, 1000).empty());
  CHECK(take(UINT32_MAX, 1) == tags{2, 4});
  CHECK(take(UINT32_MAX - 1'000'000'000, 1'000'000'000) == tags{1, 5});
  CHECK(unsettled.add(6, 0) == 3);
}

TEST_CASE("a peer is not idle while the node does not read", "[amqp10]") {
  using action = idle_monitor::action;
  idle_monitor monitor{std::chrono::seconds{4}, {}};
  REQUIRE(monitor.tick() == std::chrono::seconds{1});
  for (int count = 0; count < 10; ++count) CHECK(monitor.on_tick(0, 0, true) == action::none);
  for (int count = 0; count < 3; ++count) CHECK(monitor.on_tick(0, 0, false) == action::none);
  CHECK(monitor.on_tick(0, 0, false) == action::close);
}

}  // namespace posthorn::amqp10
