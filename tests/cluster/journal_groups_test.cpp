#include "cluster/groups/follower_sync.hpp"
#include "cluster/groups/group_peers.hpp"
#include "tests/cluster/simulated_groups.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace posthorn::cluster::simulated {
namespace {

using places = std::set<std::size_t>;

// The first three nodes have a group, which the first leads under load.
struct busy_group : group_world {
  explicit busy_group(unsigned seed = 1, std::size_t count = 3) : group_world{seed, count} {
    found({0, 1, 2});
    load_interval = ms{5};
    run_for(ms{300} + chance.up_to(50));
    REQUIRE(has_lease(0));
  }

  std::size_t confirmed_in(ms time) {
    const auto before = confirmed_count;
    run_for(time);
    return confirmed_count - before;
  }
  std::function<void(const result<void>&)> asker() {
    answer.reset();
    return [this](const result<void>& how) { answer = how; };
  }
  bool succeeds() {
    REQUIRE(run_until(ms{6000}, [this] { return answer.has_value(); }));
    return answer->has_value();
  }

  std::optional<result<void>> answer;
};

// The first of three nodes leads a group that has been idle for a while.
struct quiet_group : group_world {
  explicit quiet_group(unsigned seed = 1) : group_world{seed, 3, {}, /*slows_when_quiet=*/true} {
    found({0, 1, 2});
    run_for(ms{4000} + chance.up_to(250));
  }

  bool lease_expires_within(ms time) {
    for (const auto end = now + time; now < end && has_lease(0);) run_for(ms{1});
    return !has_lease(0);
  }
};

}  // namespace

TEST_CASE("the home of a new group has a lease at once, and every node knows the group", "[groups]") {
  group_world at{GENERATE(range(0U, 5U)), 4};
  at.found({2, 0, 1});
  CHECK(at.run_until(ms{25}, [&at] { return at.has_lease(2); }));
  REQUIRE(at.calms(3));
  CHECK(at[3].groups->leader_of(at.first) == node_number{2});
  CHECK(at[3].groups->figures().at(0).replicas.size() == 3);
  CHECK(at[3].groups->hears_majority(at.first));
}

TEST_CASE("a node that hears of a group after its leader has spoken knows that leader at once", "[groups]") {
  group_world at{GENERATE(range(0U, 5U)), 2};
  at.definitions.push_back({at.first, node_number{1}, 1, {at.hosts[1].self.store}, false});
  at[1].groups->define(at.definitions);
  at.run_for(ms{210});
  REQUIRE(at.has_lease(1));
  at[0].groups->define(at.definitions);
  at.run_for(ms{1});
  CHECK(at[0].groups->leader_of(at.first) == node_number{1});
}

TEST_CASE("idle groups keep their leases, share their frames, and write nothing", "[groups]") {
  group_world at{1, 3};
  for (std::size_t i = 0; i < 12; ++i) at.found({i % 3, (i + 1) % 3, (i + 2) % 3});
  at.run_for(ms{1500});
  at.frame_count = at.hosts[0].files->overwritten_count = 0;
  CHECK(!at.run_until(ms{1000}, [&at] { return !at.has_lease(0); }));
  CHECK(at.frame_count <= 21 * 6 * 2);
  CHECK(at.hosts[0].files->overwritten_count == 0);
}

TEST_CASE("quiet nodes send few frames, keep their leader, and get a lease on request", "[groups]") {
  quiet_group at{GENERATE(range(0U, 3U))};
  at.frame_count = 0;
  at.run_for(ms{5000});
  CHECK(at.frame_count <= 21 * (6 + 2));
  REQUIRE(at.run_until(ms{300}, [&at] { return at.has_lease(0); }));
  REQUIRE(at.lease_expires_within(ms{200}));
  SECTION("by a heartbeat") { at[0].groups->request_lease(at.first); }
  SECTION("by a change") { REQUIRE(at.submit(0, 10)); }
  CHECK(at.run_until(ms{25}, [&at] { return at.has_lease(0); }));
  CHECK(at.histories[at.first].lease_ends.size() == 1);
}

TEST_CASE("a quiet node keeps its leases without a gap on request", "[groups]") {
  quiet_group at;
  at[0].groups->keep_leases();
  at.run_for(ms{300});
  CHECK(!at.lease_expires_within(ms{1500}));
}

TEST_CASE("a quiet leader that falls silent is replaced as soon as a busy one", "[groups]") {
  const auto seed = GENERATE(range(0U, 9U));
  quiet_group at{seed};
  if (seed % 3 == 0) at.freeze(0, ms{1600});
  if (seed % 3 == 1) at.isolate(0);
  if (seed % 3 == 2) at.cuts = {{1, 0}, {2, 0}};
  // Delivery permits last this long.
  CHECK(!at.another_leads_within(0, ms{700}));
  CHECK(at.another_leads_within(0, ms{800}));
}

TEST_CASE("a quiet leader that is killed is replaced when its lease has ended", "[groups]") {
  quiet_group at{GENERATE(range(0U, 5U))};
  at.kill(0);
  CHECK(at.another_leads_within(0, ms{300}));
}

TEST_CASE("quiet nodes that were paused together keep their leader", "[groups]") {
  quiet_group at{GENERATE(range(0U, 5U))};
  for (const auto& one : at.hosts) at.freeze(one.place, ms{3000});
  at.run_for(ms{5000});
  CHECK(at.histories[at.first].lease_ends.size() == 1);
}

TEST_CASE("a change costs one sync on each node, and files are used again beside a quiet group", "[groups]") {
  busy_group at;
  at.found({0, 1, 2});
  at.load_interval = {};
  const auto pass = [&at] {
    for (int i = 0; i < 200; ++i) {
      REQUIRE(at.submit(0, 400));
      at.run_for(ms{10});
    }
  };
  at.run_for(ms{50});
  pass();
  auto& files = *at.hosts[1].files;
  files.overwritten_count = files.created_count = 0;
  pass();
  CHECK(files.overwritten_count == 200);
  CHECK(files.created_count == 0);
}

TEST_CASE("a killed leader has a successor in 0.3 s, also if the first candidate lags", "[groups]") {
  const auto seed = GENERATE(range(0U, 15U));
  busy_group at{seed};
  if (seed % 3 == 1) at.cuts.insert({0, 1});
  if (seed % 3 == 2) at.hosts[1].sync_time_max = 25;
  at.run_for(ms{40});
  at.kill(0);
  at.run_for(ms{30});
  CHECK(!at[1].groups->hears({0}));
  CHECK(at.another_leads_within(0, ms{240}));
}

TEST_CASE("a leader that is frozen, cut off or deaf has a successor within 2 s", "[groups]") {
  const auto seed = GENERATE(range(0U, 12U));
  busy_group at{seed};
  if (seed % 3 == 0) at.freeze(0, ms{1600});
  if (seed % 3 == 1) at.isolate(0);
  if (seed % 3 == 2) at.cuts = {{1, 0}, {2, 0}};
  CHECK(at.another_leads_within(0, ms{1500}));
  if (seed % 3 != 0) {
    CHECK(at[0].leads.empty());
    CHECK(!at[0].groups->hears_majority(at.first));
  }
  at.cuts.clear();
  CHECK(at.calms(3));
}

TEST_CASE("nodes that stood still together keep their leader", "[groups]") {
  busy_group at;
  for (const auto& one : at.hosts) at.freeze(one.place, ms{3000});
  at.run_for(ms{3100});
  CHECK(at.has_lease(0));
  CHECK(at.histories[at.first].lease_ends.size() == 1);
}

TEST_CASE("a lease follows the round trip, and failover is quick again afterwards", "[groups]") {
  quiet_group at{GENERATE(range(0U, 3U))};
  for (auto& one : at.hosts) one.send_delay = ms{250};
  at.run_for(ms{3000});
  CHECK(!at.lease_expires_within(ms{3000}));
  for (auto& one : at.hosts) one.send_delay = {};
  at.run_for(ms{10'000});
  at.kill(0);
  CHECK(at.another_leads_within(0, ms{300}));
}

TEST_CASE("leadership passes on with slow disks and links", "[groups]") {
  busy_group at{GENERATE(range(0U, 5U))};
  at.load_interval = ms{100};
  for (auto& one : at.hosts) {
    one.send_delay = ms{250};
    one.sync_time_max = 2000;
  }
  at.run_for(ms{8000});
  REQUIRE(at.run_until(ms{20'000}, [&at] { return at.leader().has_value(); }));
  const auto leader = at.leader().value_or(0);
  SECTION("after a kill") { at.kill(leader); }
  SECTION("on request") { at[leader].groups->hand_over(at.first, std::nullopt, at.asker()); }
  CHECK(at.another_leads_within(leader, ms{20'000}));
}

TEST_CASE("a hand-over needs no wait for the lease", "[groups]") {
  busy_group at{GENERATE(range(0U, 5U))};
  SECTION("on request") { at[0].groups->hand_over(at.first, node_number{2}, at.asker()); }
  SECTION("before a stop") {
    at[0].groups->retire([told = at.asker()] { told({}); });
  }
  CHECK(at.another_leads_within(0, ms{30}));
  CHECK(at.succeeds());
}

TEST_CASE("a hand-over that fails begins a new lead", "[groups]") {
  busy_group at{1, 4};
  REQUIRE(at.calms(3));
  at[0].groups->hand_over(at.first, node_number{3}, at.asker());
  CHECK(!at.succeeds());
  at.isolate(2);
  at[0].groups->hand_over(at.first, node_number{2}, at.asker());
  CHECK(!at.succeeds());
  at.run_for(ms{20});
  CHECK(at.has_lease(0));
  CHECK(at.histories[at.first].lease_ends.size() == 2);
}

TEST_CASE("a change of a thousand entries does not interrupt the lease", "[groups]") {
  busy_group at;
  REQUIRE(at.calms(3));
  REQUIRE(at.submit(0, 500'000));
  at.run_until(ms{5000}, [&at] { return !at.has_lease(0) || at[0].leads.at(at.first).submitted.empty(); });
  CHECK(at.has_lease(0));
  CHECK(at[0].last_carried.size() >= 500'000);
  CHECK(at.calms(3));
}

TEST_CASE("a replica gets entries after a short absence, and a copy under load after a long one",
          "[groups]") {
  busy_group at;
  auto& disk = at.hosts[2].disk;
  // After a torn write, a replica elects nobody until it has caught up, or all voters have answered.
  const auto kill_between_writes = [&at] {
    REQUIRE(at.run_until(ms{100}, [&at] { return at[2].writes.empty(); }));
    at.kill(2);
  };
  kill_between_writes();
  at.run_for(ms{80});
  at.start(2);
  at.run_for(ms{200});
  CHECK(disk.erase_count == 0);
  kill_between_writes();
  at.run_for(ms{1000});
  at.start(2);
  SECTION("the copy takes longer than the leader keeps entries") {
    disk.delay = ms{40};
    CHECK(at.confirmed_in(ms{3000}) > 300);
    CHECK(disk.erase_count == 1);
    CHECK(disk.copy_count == 1);
  }
  SECTION("half of a copy never leads, and is enough to elect another") {
    at.run_for(ms{150});
    kill_between_writes();
    REQUIRE(disk.erase_count > disk.copy_count);
    at.kill(0);
    at.start(2);
    CHECK(at.run_until(ms{2000}, [&at] { return at.has_lease(1); }));
    at.start(0);
  }
  CHECK(at.calms(3));
}

TEST_CASE("a replica behind a slow link keeps its copy, although the leader still offers a snapshot",
          "[groups]") {
  busy_group at{GENERATE(range(0U, 5U))};
  at.load_interval = ms{50};
  at.wipe(2);
  at.hosts[2].send_delay = ms{GENERATE(30, 200)};
  const auto& disk = at.hosts[2].disk;
  REQUIRE(at.run_until(ms{60'000}, [&disk] { return disk.copy_count > 0; }));
  const auto erase_count = disk.erase_count;
  CHECK(at.confirmed_in(ms{30'000}) > 0);
  CHECK(disk.erase_count == erase_count);
  CHECK(disk.copy_count == 1);
  CHECK(at.calms(3));
}

TEST_CASE("a group that adopts grows by copies, and only onto nodes that keep queues", "[groups]") {
  group_world at{1, 2};
  at.histories[at.first].adopted = at.hosts[0].disk.groups[at.first].values = {{"old", "old=message"}};
  at.found({0}, 3, true);
  at.run_for(ms{200});
  REQUIRE(!at.leader());
  at[0].store.adopt(at.first, {}, {}, [] {});
  at.join(false);
  CHECK(at.calms(1));
  at.join();
  CHECK(at.calms(3));
  CHECK(at.calm_voters() == places{0, 1, 3});
  CHECK(at.hosts[3].disk.groups[at.first].values.contains("old"));
}

TEST_CASE("founders that are still awaited count as intended replicas", "[groups]") {
  const auto size = GENERATE(0U, 5U);
  group_world at{1, 0};
  at.settings().founder_count = 5;
  at.join();
  at.join();
  at.found({0}, size);
  at.load_interval = ms{100};
  at.run_for(stall_time + ms{1000});
  CHECK(at.confirmed_count == 0);
  CHECK(at[0].groups->figures().at(0).obstacle.find("5 intended replicas") != std::string::npos);
  at.join();
  REQUIRE(at.calms(3));
  CHECK(at.confirmed_count > 0);
  CHECK(at[0].groups->figures().at(0).obstacle.empty());

  // Two of these three voters are Raft's majority, and not that of five.
  at.kill(2);
  const auto before = at.confirmed_count;
  REQUIRE(at.submit(0, 100));
  at.run_for(ms{2000});
  CHECK(at.confirmed_count == before);
  at.join();
  CHECK(at.run_until(ms{10'000}, [&] { return at.confirmed_count > before; }));
}

TEST_CASE("a group with one voter confirms nothing until a second has its copy, unless that is large",
          "[groups]") {
  const bool is_large = GENERATE(false, true);
  group_world at{1, 0};
  if (is_large) at.settings().awaited_copy_size_max = 1;
  while (at.hosts.size() < 3) at.join();
  at.kill(2);
  auto& content = at.hosts[0].disk.groups[at.first].values;
  for (int key = 100; key < 200; ++key) content[std::to_string(key)] = std::to_string(key) + "=message";
  at.histories[at.first].adopted = content;
  at.hosts[1].disk.delay = ms{40};
  at.found({0}, 3, true);
  at[0].store.adopt(at.first, {}, {}, [] {});
  at.load_interval = ms{5};
  REQUIRE(at.run_until(ms{60'000}, [&at] { return at.confirmed_count > 0; }));
  CHECK((at.hosts[1].disk.copy_count == 0) == is_large);
  at.start(2);
  CHECK(at.calms(3));
}

TEST_CASE("a replica that returns is behind until it has what it missed", "[groups]") {
  busy_group at{GENERATE(range(0U, 5U))};
  const auto replica_at = [&at](std::size_t place) {
    return at[place].groups->figures().at(0).replicas.at(2);
  };
  REQUIRE(!replica_at(0).is_behind);
  at.kill(2);
  at.run_for(ms{GENERATE(150, 1000)});
  const auto missed = at[0].groups->figures().at(0).committed;
  REQUIRE((replica_at(0).is_behind && replica_at(1).is_behind));
  at.hosts[2].disk.delay = ms{20};
  at.hosts[2].sync_time_max = 10;
  at.start(2);
  REQUIRE(at.run_until(ms{20'000}, [&] { return !replica_at(0).is_behind || !replica_at(1).is_behind; }));
  CHECK(at[0].groups->figures().at(0).committed - replica_at(0).lag >= missed);
}

TEST_CASE("a new leader does not miss the followers that have yet to reply", "[groups]") {
  busy_group at;
  at.hosts[2].send_delay = ms{100};
  at[0].groups->hand_over(at.first, node_number{1}, at.asker());
  REQUIRE(at.run_until(ms{2000}, [&at] { return at[1].groups->leader_of(at.first) == node_number{1}; }));
  for (const auto end = at.now + ms{500}; at.now < end; at.run_for(ms{5})) {
    const auto group = at[1].groups->figures().at(0);
    if (group.lease_time == ms{0}) continue;
    for (const auto& one : group.replicas) REQUIRE((one.answers && !one.is_behind));
  }
}

TEST_CASE("a follower is in sync while it reaches each commit index soon", "[groups]") {
  follower_sync sync;
  sync.on_progress(10, 100, ms{0}, {});
  CHECK(!sync.is_in_sync());
  sync.on_progress(100, 900, ms{8000}, {});
  CHECK(!sync.is_in_sync());
  sync.on_progress(900, 950, ms{8500}, {});
  CHECK(sync.is_in_sync());
  sync.on_progress(901, 2000, ms{8500} + follower_sync::lag_max, {});
  CHECK(sync.is_in_sync());
  sync.on_progress(902, 2100, ms{8600} + follower_sync::lag_max, {});
  CHECK(!sync.is_in_sync());
}

TEST_CASE("every disk may be wiped in turn, and a forgotten node is replaced", "[groups]") {
  busy_group at;
  for (const auto& one : at.hosts) {
    at.wipe(one.place);
    REQUIRE(at.calms(3));
  }
  at.join();
  at.forget(1);
  CHECK(at.calms(3));
}

TEST_CASE("nodes leave down to one, and none takes the majority along", "[groups]") {
  busy_group at;
  for (const std::size_t place : {0U, 1U}) {
    at[place].groups->vacate(at.asker());
    REQUIRE(at.succeeds());
    at.forget(place);
    REQUIRE(at.calms(2 - place));
  }
  at.join();
  at[2].groups->vacate(at.asker());
  CHECK(at.succeeds());
  CHECK(at.calms(1));
  CHECK(at.has_lease(3));
}

TEST_CASE("a founder that was taken out does not found its group again", "[groups]") {
  busy_group at;
  at.found({0}, 1);
  at.run_for(ms{100});
  at[0].groups->vacate(at.asker());
  REQUIRE(at.succeeds());
  REQUIRE(at.calms(1, {2}));
  at.kill(0);
  at.isolate(0);
  at.start(0);
  CHECK(!at.run_until(ms{2000}, [&at] { return !at[0].leads.empty(); }));
  at.cuts.clear();
  CHECK(at.calms(3));
}

TEST_CASE("a full leader hands over, and erasures commit when all disks are full", "[groups]") {
  busy_group at;
  at.hosts[0].disk.is_full = true;
  REQUIRE(at.another_leads_within(0, ms{100}));
  CHECK(!at[*at.leader()].groups->is_full(at.first));
  for (auto& one : at.hosts) one.disk.is_full = true;
  CHECK(at.confirmed_in(ms{1000}) > 150);
  CHECK(at[at.leader().value()].groups->is_full(at.first));
  for (auto& one : at.hosts) {
    one.disk.is_full = false;
    one.files->is_full = true;
  }
  CHECK(at.confirmed_in(ms{3000}) > 450);
  CHECK(at.calms(3));
}

TEST_CASE("a log that has used all its files on a full disk goes on when the store has caught up",
          "[groups]") {
  busy_group at;
  for (auto& one : at.hosts) one.disk.is_full = one.files->is_full = true;
  at.run_for(ms{6000});
  REQUIRE(at.confirmed_in(ms{500}) == 0);
  for (auto& one : at.hosts) one.disk.is_full = false;
  CHECK(at.confirmed_in(ms{3000}) > 100);
  CHECK(at.calms(3));
}

}  // namespace posthorn::cluster::simulated
