#include "tests/cluster/simulated_cluster.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace posthorn::cluster::simulated {
namespace {

void start_first(world& all, std::size_t count, ms limit = ms{250}) {
  for (std::size_t place = 0; place < count; ++place) REQUIRE(all.start(place));
  REQUIRE(all.calms_within(limit));
}

node_number number_at(world& all, std::size_t place) { return all[place].replica->members()->self; }

std::ptrdiff_t voter_count(world& all) {
  const auto known = all[all.leader().value()].replica->members();
  return std::count_if(known->members.begin(), known->members.end(),
                       [](const member& one) { return one.votes; });
}

bool has_failed_with(const result<void>& how, std::string_view words) {
  return !how && how.error().text.find(words) != std::string::npos;
}

result<void> membership_at(world& all, std::size_t place) {
  REQUIRE(all.run_until(ms{3000}, [&all, place] { return all[place].membership.has_value(); }));
  return *all[place].membership;
}

result<void> remove_by(world& all, std::size_t asker, node_number who) {
  std::optional<result<void>> answer;
  all[asker].replica->remove(who, [&answer](const result<void>& how) { answer = how; });
  REQUIRE(all.run_until(ms{5200}, [&answer] { return answer.has_value(); }));
  return *answer;
}

}  // namespace

TEST_CASE("three nodes form a cluster in a quarter of a second, and elect a leader soon after a restart",
          "[membership]") {
  world all{GENERATE(range(0U, 30U)), 3, 3};
  start_first(all, 3);
  CHECK(number_at(all, 0) == node_number{0});
  CHECK(voter_count(all) == 3);
  for (const auto& one : all.hosts) all.crash(one.place);
  start_first(all, 3, ms{400});
  for (const auto& [number, one] : all.record.members) CHECK(one.incarnation == 2);
}

TEST_CASE("a minority of the list founds nothing, and a majority does after the grace", "[membership]") {
  world all{1, 3, 3};
  REQUIRE(all.start(2));
  CHECK(!all.calms_within(ms{10'000}));
  REQUIRE(all.start(1));
  CHECK(!all.calms_within(ms{1900}));
  CHECK(all.calms_within(ms{500}));
}

TEST_CASE("a node without a list founds alone, and cannot leave", "[membership]") {
  world all{1, 1, 0};
  start_first(all, 1, ms{20});
  CHECK(has_failed_with(remove_by(all, 0, {0}), "only member"));
  CHECK(has_failed_with(remove_by(all, 0, {7}), "no member"));
}

TEST_CASE("a store with content is the founder or is turned away", "[membership]") {
  world all{1, 3, 3};
  all.hosts[2].has_content = true;
  SECTION("it comes within the grace") {
    REQUIRE((all.start(0) && all.start(1)));
    all.run_for(ms{1500});
    start_first(all, 3);
    CHECK(number_at(all, 2) == node_number{0});
  }
  SECTION("it meets a cluster") {
    start_first(all, 2, ms{2500});
    REQUIRE(all.start(2));
    CHECK(has_failed_with(membership_at(all, 2), "Only an empty node can join"));
  }
  SECTION("it meets another such store") {
    all.hosts[1].has_content = true;
    REQUIRE((all.start(1) && all.start(2)));
    CHECK(has_failed_with(membership_at(all, 1), "Only one node can bring its data"));
    CHECK(has_failed_with(membership_at(all, 2), "Only one node can bring its data"));
  }
}

TEST_CASE("nodes join through any member, five vote, and a learner takes a free vote", "[membership]") {
  world all{1, 7, 3};
  start_first(all, 3);
  for (std::size_t place = 3; place < 7; ++place) all.hosts[place].list = {all.hosts[2].address};
  start_first(all, 7);
  CHECK(voter_count(all) == 5);
  REQUIRE(remove_by(all, 1, number_at(all, 1)));
  all.crash(1);
  REQUIRE(all.calms_within(ms{100}));
  CHECK(all.record.members.size() == 6);
  CHECK(voter_count(all) == 5);
}

TEST_CASE("a node joins unless it is older than all members", "[membership]") {
  world all{1, 4, 3};
  const std::uint16_t oldest = GENERATE(member_protocol_min, member_protocol);
  all.settings.protocol = oldest;
  start_first(all, 3);
  --all.settings.protocol;
  REQUIRE(all.start(3));
  CHECK(has_failed_with(membership_at(all, 3), "upgrade this node"));
  all.crash(3);
  all.settings.protocol = oldest;
  start_first(all, 4);
}

TEST_CASE("a node that a cluster before 0.5.0 admits leaves it again", "[membership]") {
  world all{1, 2, 1};
  all.settings.protocol = member_protocol_min - 1;
  start_first(all, 1);
  all.settings.protocol = member_protocol;
  REQUIRE(all.start(1));
  const auto joined = membership_at(all, 1);
  CHECK(has_failed_with(joined, "older than 0.5.0 ('mq0')"));
  CHECK(!has_failed_with(joined, "cluster forget"));
  CHECK(all[0].replica->members()->members.size() == 1);
}

TEST_CASE("the only member of a cluster may skip 0.5.0", "[membership]") {
  world all{1, 1, 1};
  all.settings.protocol = member_protocol_min - 1;
  start_first(all, 1);
  all.crash(0);
  all.settings.protocol = member_protocol;
  start_first(all, 1);
  CHECK(all[0].replica->members()->members.front().protocol == member_protocol);
}

TEST_CASE("a name belongs to its store while that runs", "[membership]") {
  world all{1, 4, 3};
  start_first(all, 3);
  const std::size_t place = GENERATE(0U, 1U);
  const auto old = number_at(all, place);
  SECTION("another node is refused, and joins under another name") {
    all.hosts[3].name = all.hosts[place].name;
    REQUIRE(all.start(3));
    CHECK(has_failed_with(membership_at(all, 3), "another --node-name"));
    all.crash(3);
    all.hosts[3].name = "other";
    start_first(all, 4);
  }
  SECTION("a wiped store replaces the old one") {
    all.wipe(place);
    start_first(all, 3, ms{500});
    CHECK(all.record.successors.at(old) == node_number{3});
    CHECK(voter_count(all) == 3);
  }
  SECTION("it may move to another address") {
    all.crash(place);
    all.hosts[place].address = "elsewhere:1";
    start_first(all, 3, ms{500});
    CHECK(all[2].replica->members()->find(old)->address == "elsewhere:1");
  }
  SECTION("it keeps its name") {
    all.crash(place);
    all.hosts[place].name = "other";
    CHECK(has_failed_with(all.start(place), "start it with --node-name mq"));
  }
}

TEST_CASE("a leader hands over and leaves", "[membership]") {
  const std::size_t count = GENERATE(2U, 3U);
  world all{1, count, count};
  start_first(all, count);
  const auto began = all.now;
  CHECK(remove_by(all, 0, {0}));
  CHECK(all.now - began < ms{300});
  CHECK(all[0].is_removed);
  all.crash(0);
  all.propose(1);
  CHECK(all.calms_within(ms{50}));
}

TEST_CASE("a node that is down can be forgotten, and hears so when it is back", "[membership]") {
  world all{1, 3, 3};
  start_first(all, 3);
  all.run_for(ms{200});
  const auto down = number_at(all, 2);
  all.crash(2);
  all.run_for(ms{1500});
  CHECK(has_failed_with(remove_by(all, 1, number_at(all, 1)), "no majority"));
  CHECK(remove_by(all, 1, down));
  for (int start = 0; start < 2; ++start) {
    REQUIRE(all.start(2));
    CHECK(all.run_until(ms{100}, [&all] { return all[2].is_removed; }));
    all.crash(2);
    all.isolate(2);
  }
}

TEST_CASE("an old copy of a store stops, and does not start again", "[membership]") {
  world all{1, 3, 3};
  all.expects_fatal = true;
  start_first(all, 3);
  const auto copy = all.hosts[2].files->files;
  all.propose(0);
  all.run_for(ms{200});
  all.crash(2);
  all.hosts[2].files->files = copy;
  REQUIRE(all.start(2));
  CHECK(all.run_until(ms{300}, [&all] { return !all[2].fatal.empty(); }));
  all.crash(2);
  CHECK(has_failed_with(all.start(2), "lacks entries that it once acknowledged"));
}

TEST_CASE("no change waits for a heartbeat", "[membership]") {
  world all{1, 3, 3};
  start_first(all, 3);
  for (std::size_t turn = 0; turn < 100; ++turn) {
    all.run_for(all.chance.up_to(300));
    all.propose(turn % 3);
    REQUIRE(all.calms_within(ms{15}));
  }
}

TEST_CASE("changes outlast their leader, and a minority gives up after five seconds", "[membership]") {
  world all{GENERATE(range(0U, 10U)), 3, 3};
  start_first(all, 3);
  for (int i = 0; i < 20; ++i) all.propose(1, 100);
  all.run_for(all.chance.up_to(10));
  all.crash(0);
  REQUIRE(all.calms_within(ms{2000}));
  CHECK(all.record.applied_count == 20);
  all.crash(2);
  all.propose(1);
  all.run_for(ms{4900});
  CHECK(all.record.unanswered_count == 0);
  all.run_for(ms{200});
  CHECK(all.record.unanswered_count == 1);
}

TEST_CASE("a change and a snapshot of twenty megabytes pass without an election", "[membership]") {
  world all{1, 3, 2};
  all.settings = {};
  all.file_size = 1024 * 1024;
  all.record.snapshot_size = 20'000'000;
  start_first(all, 2);
  all.propose(1, 20'000'000);
  REQUIRE(all.calms_within(ms{2000}));
  CHECK(all.record.applied_count == 1);
  all.propose(0, 2'000'000);
  REQUIRE(all.calms_within(ms{2000}));
  all.delay_max = 20;
  start_first(all, 3, ms{6000});
  CHECK(all[2].replica->group()->snapshot().index == all[0].replica->group()->snapshot().index);
  CHECK(all.invariants.leader_count() == 1);
}

TEST_CASE("a leader whose disk is full hands over, and catches up when there is room", "[membership]") {
  world all{1, 3, 3};
  start_first(all, 3);
  all.hosts[0].files->is_full = true;
  for (int i = 0; i < 100; ++i) {
    all.propose(1);
    REQUIRE(all.run_until(ms{1000}, [&all] { return all[1].machine.open_tickets.empty(); }));
  }
  CHECK(all.leader() != std::size_t{0});
  all.hosts[0].files->is_full = false;
  CHECK(all.calms_within(ms{1000}));
}

}  // namespace posthorn::cluster::simulated
