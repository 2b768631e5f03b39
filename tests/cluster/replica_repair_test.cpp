#include "tests/cluster/simulated_groups.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace posthorn::cluster::simulated {
namespace replica_repair_test {

// Three nodes have a group, which the first leads under load.
struct loaded_group : group_world {
  explicit loaded_group(unsigned seed) : group_world{seed, 3} {
    found({0, 1, 2});
    load_interval = ms{5};
    run_for(ms{300});
    REQUIRE(has_lease(0));
  }

  void damage(std::size_t place) { hosts[place].disk.damaged[first] = "a bit has flipped"; }
  [[nodiscard]] std::size_t erasures(std::size_t place) const { return hosts[place].disk.erase_count; }
};

TEST_CASE("a damaged replica gives up its leadership, and is refilled once", "[groups]") {
  loaded_group at{GENERATE(range(0U, 5U))};
  const auto place = GENERATE(std::size_t{0}, std::size_t{2});
  at.damage(place);
  at.run_for(ms{200});
  CHECK_FALSE(at.has_lease(place));
  REQUIRE(at.run_until(ms{5000}, [&] { return at.hosts[place].disk.copy_count == 1; }));
  CHECK(at.calms(3));
  CHECK(at.erasures(0) + at.erasures(1) + at.erasures(2) == 1);
}

TEST_CASE("a damaged replica is kept while no sound one leads", "[groups]") {
  loaded_group at{GENERATE(range(0U, 5U))};
  SECTION("the only sound one is down") {
    at.kill(1);
    at.damage(0);
    at.damage(2);
    at.run_for(ms{10'000});
    CHECK_FALSE(at.leader());
    CHECK(at.erasures(0) + at.erasures(2) == 0);
    at.start(1);
    CHECK(at.calms(3));
    CHECK(at.hosts[0].disk.damaged.empty());
    CHECK(at.hosts[2].disk.damaged.empty());
  }
  SECTION("all are damaged, so one of them goes on") {
    for (std::size_t place = 0; place < 3; ++place) at.damage(place);
    at.run_for(ms{10'000});
    CHECK(at.leader());
    CHECK(at.erasures(0) + at.erasures(1) + at.erasures(2) == 0);
  }
}

TEST_CASE("a damaged replica with the longest log passes it on", "[groups]") {
  loaded_group at{GENERATE(range(0U, 5U))};
  at.isolate(2);
  at.run_for(ms{30});
  at.kill(0);
  at.damage(1);
  at.connect(1, 2);
  CHECK(at.run_until(ms{10'000}, [&] { return at.has_lease(2); }));
  at.cuts.clear();
  at.start(0);
  CHECK(at.calms(3));
}

TEST_CASE("a replica whose checksum differs from that of a majority is refilled", "[groups]") {
  loaded_group at{GENERATE(range(0U, 5U))};
  REQUIRE(at.calms(3));
  const auto place = GENERATE(std::size_t{0}, std::size_t{1});
  at.hosts[place].disk.groups[at.first].values["stray"] = "stray=1";
  at[2].store.check(at.first, false);
  REQUIRE(at.run_until(ms{5000}, [&] { return at.hosts[place].disk.copy_count == 1; }));
  CHECK(at.calms(3));
  CHECK(at.erasures(0) + at.erasures(1) + at.erasures(2) == 1);
}

}  // namespace replica_repair_test
}  // namespace posthorn::cluster::simulated
