// The simulated nodes check Raft's invariants, the leases and the stores at every step.
#include "tests/cluster/simulated_cluster.hpp"
#include "tests/cluster/simulated_groups.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace posthorn::cluster::simulated {

TEST_CASE("a group restarts from its log after exceptions, and loses no committed change", "[groups]") {
  const exception_injector inject;
  const std::array sites{"raft.note", "raft.tick", "raft.writing", "raft.applied"};
  group_world at{GENERATE(range(0U, 6U)), 3};
  at.found({0, 1, 2});
  at.found({1, 2, 0});
  at.load_interval = ms{5};
  for (int round = 0; round < 24; ++round) {
    inject.arm(sites.at(at.chance.below(sites.size())), at.chance.one_in(2) ? "a leader" : "a follower",
               at.chance.one_in(4) ? 3 : 1);
    REQUIRE(at.run_until(ms{20'000}, [&] { return inject.count_left() == 0; }));
    // A replica that was cut off for long needs a copy.
    if (round == 8) at.isolate(2);
    if (round == 12) at.connect(2, 0);
    if (round == 12) at.connect(2, 1);
    if (round == 16) at[at.chance.below(3)].groups->restart_all();
    at.run_for(at.chance.up_to(400));
  }
  const auto before = at.confirmed_count;
  CHECK(at.run_until(ms{20'000}, [&] { return at.confirmed_count > before + 20; }));
  CHECK(at.calms(3));
  CHECK(at.calms(3, group_id{2}));
}

TEST_CASE("a replica that keeps failing waits longer each time, and its group goes on", "[groups]") {
  const exception_injector inject;
  group_world at{1, 3};
  at.found({0, 1, 2});
  at.load_interval = ms{5};
  at.run_for(ms{300});
  inject.arm("raft.note", "a follower", 1000);
  at.run_for(ms{10'000});
  CHECK(inject.count_left() < 990);
  CHECK(inject.count_left() > 950);
  inject.arm({}, {}, 0);
  CHECK(at.calms(3));
}

TEST_CASE("the metadata's group restarts from its log after exceptions, and applies each change once",
          "[consensus]") {
  const exception_injector inject;
  const std::array sites{"raft.note", "raft.tick", "raft.writing"};
  world at{GENERATE(range(0U, 6U)), 3, 3};
  // The first exception comes while the cluster forms.
  inject.arm("raft.writing", "the metadata");
  for (std::size_t place = 0; place < 3; ++place) REQUIRE(at.start(place));
  REQUIRE(at.calms_within(ms{20'000}));
  for (int round = 0; round < 30; ++round) {
    for (std::size_t place = 0; place < 3; ++place) at.propose(place, at.chance.below(1000));
    at.run_for(at.chance.up_to(6));
    inject.arm(sites.at(at.chance.below(sites.size())), "the metadata", at.chance.one_in(4) ? 3 : 1);
    at.run_for(at.chance.up_to(300));
    if (round % 3 == 0) REQUIRE(at.calms_within(ms{30'000}));
  }
  inject.arm({}, {}, 0);
  REQUIRE(at.calms_within(ms{30'000}));
  CHECK(at.contained_count >= 20);
  CHECK(at.record.applied_count + at.record.unanswered_count >= 90);
  for (std::size_t place = 0; place < 3; ++place)
    CHECK(at[place].machine.index + 1 == at.record.values.size());
}

}  // namespace posthorn::cluster::simulated
