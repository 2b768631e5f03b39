// Each deliberate defect has a scenario in which it breaks an invariant that holds without it. Random faults follow.
#include "tests/cluster/simulated_groups.hpp"

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>

#include <cstdlib>
#include <iostream>

namespace posthorn::cluster::simulated {
namespace {

using group_scenario = std::function<void(group_world&)>;

std::string broken_in(group_world&& at, const group_scenario& play) {
  try {
    play(at);
    return "";
  } catch (const std::exception& broken) {
    return broken.what();
  }
}

std::string broken_only_by(const std::string& name, std::size_t count, const group_scenario& play) {
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    REQUIRE(broken_in({seed, count}, play) == "");
    if (auto found = broken_in({seed, count, name}, play); !found.empty()) return found;
  }
  return "";
}

void await_election(group_world& at, std::size_t place) {
  at.run_until(ms{2000},
               [&at, place] { return at[place].groups->leader_of(at.first) == node_number{place}; });
}

// Only the leader and the third node have a change that is confirmed. Then the leader dies.
void commit_without_second(group_world& at, std::size_t sync_time_max = 2) {
  at.found({0, 1, 2});
  at.run_for(ms{100});
  at.cuts.insert({0, 1});
  at.hosts[2].sync_time_max = sync_time_max;
  at.submit(0, 10);
  at.run_until(ms{1000}, [&at] { return at.confirmed_count == 1; });
  at.hosts[2].sync_time_max = 2;
  at.kill(0);
}

void delay_all(group_world& at, ms one_way) {
  for (auto& one : at.hosts) one.send_delay = one_way;
}

void disturb_groups(group_world& at) {
  const auto place = at.chance.below(at.hosts.size()), other = at.chance.below(at.hosts.size());
  auto& one = at.hosts[place];
  const bool runs = one.running && !one.running->frozen;
  switch (at.chance.below(18)) {
    case 0:
    case 1: return at.kill(place);
    case 2: return at.freeze(place, at.chance.up_to(2000));
    case 3: return at.isolate(place);
    case 4: at.cuts.insert({place, other}); return;
    case 5: return at.renew_session(place, other);
    case 6: return at.refuse_connections(place);
    case 7: one.sync_time_max = at.chance.below(80); return;
    case 8: one.disk.is_full = one.files->is_full = at.chance.one_in(2); return;
    case 9:
      if (runs) one.running->groups->hand_over({1 + at.chance.below(2)}, std::nullopt, [](const auto&) {});
      return;
    case 10:
      if (runs) one.running->groups->vacate([](const auto&) {});
      return;
    case 11:
    case 12: return at.cuts.clear();
    case 13: one.send_delay = at.chance.one_in(2) ? ms{0} : at.chance.up_to(600); return;
    case 14: return delay_all(at, at.chance.one_in(3) ? ms{0} : at.chance.up_to(250));
    default:
      for (const auto& any : at.hosts) at.start(any.place);
  }
}

void play_random_faults(group_world& at) {
  const auto count = static_cast<unsigned>(at.hosts.size());
  at.found({0, 1, 2});
  at.found({1}, count);
  for (int round = 0; round < 2; ++round) {
    at.load_interval = ms{20};
    if (at.chance.one_in(2)) {
      // The faults find a lease that is long, or about to shrink.
      delay_all(at, ms{40} + at.chance.up_to(210));
      at.run_for(ms{3000});
      if (at.chance.one_in(3)) delay_all(at, ms{0});
    }
    for (int step = 0; step < 20; ++step) {
      disturb_groups(at);
      at.run_for(at.chance.up_to(at.chance.one_in(2) ? 20 : 900));
    }
    at.cuts.clear();
    delay_all(at, ms{0});
    for (auto& one : at.hosts) {
      one.sync_time_max = 2;
      one.disk.is_full = one.files->is_full = false;
      at.start(one.place);
    }
    demand(at.run_until(ms{10'000}, [&at] { return at.leader() && at.leader({2}); }),
           "a healed group has a leader");
    // A start ends a node's wish to leave.
    for (const auto& one : at.hosts) {
      at.kill(one.place);
      at.start(one.place);
    }
    demand(at.calms(3) && at.calms(count, {2}), "a healed group gets all of its replicas");
    at.wipe(at.chance.below(count));
  }
}

}  // namespace

TEST_CASE("a leader that does not wait for the old lease is noticed", "[groups]") {
  const auto play = [](group_world& at) {
    at.found({0, 1, 2});
    at.run_for(ms{100});
    at.isolate(0);
    at.refuse_connections(0);
    at.run_for(ms{500});
  };
  CHECK(broken_only_by("no_lease_wait", 3, play) == "no two leases at once");
}

TEST_CASE("a restarted replica that does not wait for an extended lease is noticed", "[groups]") {
  const auto play = [](group_world& at) {
    at.found({0, 1, 2});
    delay_all(at, ms{250});
    at.run_for(ms{10'000});
    const auto leader = at.leader().value_or(0);
    demand(at.has_lease(leader), "a slow group has a lease");
    at.isolate(leader);
    delay_all(at, ms{0});
    for (const auto step : {1U, 2U}) {
      at.kill((leader + step) % 3);
      at.start((leader + step) % 3);
    }
    demand(at.another_leads_within(leader, ms{3000}), "a successor gets a lease");
  };
  CHECK(broken_only_by("short_lease_wait", 3, play) == "no two leases at once");
}

TEST_CASE("a group's leader without the longest log is noticed", "[groups]") {
  const auto play = [](group_world& at) {
    commit_without_second(at);
    at.run_for(ms{500});
  };
  CHECK(broken_only_by("elect_short_log", 3, play) == "entries at equal committed indices are equal");
}

TEST_CASE("a voter that lacks what it has acknowledged is noticed", "[groups]") {
  const auto play = [](group_world& at) {
    commit_without_second(at, 200);
    at.kill(2);
    at.start(2);
    at.run_for(ms{1000});
  };
  CHECK(broken_only_by("count_before_write", 3, play) == "entries at equal committed indices are equal");
  CHECK(broken_only_by("wiped_voter", 3, play) == "entries at equal committed indices are equal");
}

TEST_CASE("a group's voter that forgets its vote is noticed", "[groups]") {
  const auto play = [](group_world& at) {
    at.isolate(1);
    at.found({0, 1, 2});
    await_election(at, 0);
    at.isolate(0);
    at.kill(2);
    at.run_for(ms{1200});
    at.start(2);
    at.connect(1, 2);
    at.run_for(ms{500});
  };
  CHECK(broken_only_by("forget_vote", 3, play) == "a term has one leader");
}

TEST_CASE("a group's leader that changes the voters too early is noticed", "[groups]") {
  const auto play = [](group_world& at) {
    at.found({0, 1, 2, 3}, 4);
    at.run_for(ms{200});
    at.isolate(0);
    at.hosts[0].members->members[2].keeps_queues = false;
    at.hosts[1].members->members[0].keeps_queues = false;
    at.refuse_connections(0);
    await_election(at, 1);
    at.isolate(3);
    at.load_interval = ms{50};
    at.run_for(ms{1200});
    at.connect(0, 3);
    at.run_for(ms{2000});
  };
  CHECK(broken_only_by("membership_hole", 4, play) == "entries at equal committed indices are equal");
}

TEST_CASE("a copy takes along a lease extension that is logged meanwhile", "[groups]") {
  for (const auto seed : {1958U, 3117U, 3823U, 3888U})
    CHECK(broken_in({seed, 3 + seed % 3}, play_random_faults).empty());
}

TEST_CASE("journal groups keep their invariants under random faults", "[groups][group-faults]") {
  const char* const given_seed = std::getenv("SIMULATOR_SEED");
  const char* const given_count = std::getenv("SIMULATOR_COUNT");
  const auto first = given_seed != nullptr ? std::stoull(given_seed) : Catch::getSeed();
  const auto count = given_count != nullptr  ? std::stoull(given_count)
                     : given_seed != nullptr ? 1
                                             : 2 + POSTHORN_SIMULATOR_COUNT / 20;
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("SIMULATOR_SEED=" << seed);
    const auto play = [count](group_world& at) {
      if (count == 1) at.trace = [](severity, const std::string& line) { std::cout << line << '\n'; };
      play_random_faults(at);
    };
    const char* const defect = std::getenv("SIMULATOR_DEFECT");
    CHECK(broken_in({seed, 3 + seed % 3, defect != nullptr ? defect : ""}, play) == "");
  }
}

}  // namespace posthorn::cluster::simulated
