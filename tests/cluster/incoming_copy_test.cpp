#include "tests/cluster/simulated_groups.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

namespace incoming_copy_test {

using namespace posthorn::cluster::simulated;

namespace {

// Three voters under load, and a new standby with a slow disk.
struct new_standby : group_world {
  static constexpr std::size_t far = 3;

  explicit new_standby(std::uint64_t seed) : group_world{seed, 3} {
    found({0, 1, 2});
    load_interval = ms{5};
    run_for(ms{1000});
    load_interval = ms{30};
    join(/*keeps_queues=*/true, /*is_standby=*/true);
    hosts[far].disk.delay = ms{25};
  }

  void require_complete() {
    REQUIRE(run_until(ms{30'000}, [this] { return hosts[far].disk.copy_count != 0; }));
    load_interval = {};
    run_for(ms{1000});
    const auto last = [this] { return histories[first].committed.rbegin()->first; };
    REQUIRE(run_until(ms{30'000}, [&] { return hosts[far].disk.groups[first].index == last(); }));
    REQUIRE(hosts[far].disk.groups[first].values == histories[first].up_to(last()));
  }
};

}  // namespace

TEST_CASE("a standby has several slices in flight, and no more than its window", "[groups]") {
  new_standby at{1};
  std::size_t ahead_max = 0;
  REQUIRE(at.run_until(ms{5000}, [&] {
    const auto& disk = at.hosts[new_standby::far].disk;
    ahead_max = std::max(ahead_max, at.hosts[0].disk.slices_read - disk.slices_written);
    return disk.copy_count != 0;
  }));
  CHECK(ahead_max >= 8);
  CHECK(ahead_max <= 16);
  at.require_complete();
}

TEST_CASE("slices in flight survive lost sessions, crashes, new leaders and a full disk", "[groups]") {
  for (std::uint64_t n = 0; n < 4 + POSTHORN_SIMULATOR_COUNT / 25 * 10; ++n) {
    CAPTURE(Catch::getSeed() + n);
    new_standby at{Catch::getSeed() + n};
    for (int round = 0; round < 6; ++round) {
      at.run_for(at.chance.up_to(400));
      const auto victim = at.chance.one_in(3) ? new_standby::far : at.leader().value_or(0);
      at.hosts[new_standby::far].disk.is_full = round < 5 && at.chance.one_in(6);
      if (at.chance.one_in(2)) {
        at.renew_session(victim, new_standby::far);
      } else {
        at.kill(victim);
        at.start(victim);
      }
    }
    at.require_complete();
  }
}

TEST_CASE("a replica whose disk is full gives up what it has kept", "[groups]") {
  group_world at{1, 3};
  at.found({0, 1, 2});
  at.load_interval = ms{5};
  at.run_for(ms{500});
  at.kill(2);
  at.run_for(ms{2000});
  at.start(2);
  auto& disk = at.hosts[2].disk;
  REQUIRE(at.run_until(ms{1000}, [&] { return disk.erase_count == 1; }));
  REQUIRE_FALSE(disk.groups[group_world::first].values.empty());
  disk.is_full = true;
  CHECK(at.run_until(ms{2000}, [&] { return disk.groups[group_world::first].values.empty(); }));
  disk.is_full = false;
  CHECK(at.calms(3));
}

}  // namespace incoming_copy_test
