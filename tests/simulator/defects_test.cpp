// Each scenario passes with sound nodes, and breaks a promise with nodes that have a deliberate defect.
#include "cluster/groups/group_frames.hpp"
#include "tests/simulator/trial.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::cluster::simulated {

namespace {

using note_kind = raft_note::kind;
// Every node has a replica of this queue, and the first one leads it when a scenario begins.
constexpr auto watched = target::mirrored;

// A scenario that depends on chance may try up to `seed_count` seeds. The sound nodes have to pass with each.
void expect_found(const std::string& defect, const std::string& promise, void (*scenario)(trial&),
                  std::size_t node_count = 3, std::uint64_t seed_count = 1) {
  for (const bool is_sound : {true, false}) {
    trial run{seed_count, node_count};
    run.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
    if (!is_sound) run.all.defect = defect;
    const auto outcome = run.outcome_of([&](trial&) {
      run.begin();
      const auto group = run.book.groups.at(watched);
      run.hand_over(group, 0);
      run.await("the scenario goes as planned", 1s, [&] { return run.all.at(0).has_lease(group); });
      run.all.run_for(200ms);
      scenario(run);
      run.finish();
    });
    INFO(outcome);
    if (!is_sound && outcome.empty() && seed_count > 1) break;
    CHECK(outcome.substr(0, outcome.find(':')) == (is_sound ? "" : promise));
    if (!is_sound) return;
  }
  expect_found(defect, promise, scenario, node_count, seed_count - 1);
}

// `change` sees each frame between journal groups, and the notes of the watched group apart from the others.
using frame_change =
    std::function<void(std::size_t from, std::size_t to, std::vector<raft_note>&, groups_frame&)>;
void intercept(trial& run, const frame_change& change) {
  run.all.net.on_groups_frame = [change, group = run.book.groups.at(watched)](std::size_t from,
                                                                              std::size_t to, frame& what) {
    auto read = read_groups_frame(what, {}).value();
    std::vector<raft_note> notes;
    std::erase_if(read.notes, [&](const group_note& one) {
      if (one.group == group) notes.push_back(one.note);
      return one.group == group;
    });
    change(from, to, notes, read);
    for (auto& one : notes) read.notes.push_back({group, std::move(one)});
    what = to_frame(read);
  };
}

void await_step(trial& run, const std::function<bool()>& is_done) {
  if (!run.all.run_until(10s, is_done)) run.all.time.fail("the scenario goes as planned", "the time is over");
}

void await_leader(trial& run, std::size_t place) {
  const auto& node = run.all.at(place);
  await_step(run, [&] {
    return node.part->groups().leader_of(run.book.groups.at(watched)) == node.node->context().number;
  });
}

// The leader stays away for good, so that it cannot tell the others what they lack.
void go_on_without_the_leader(trial& run) {
  for (const std::size_t place : {0U, 1U, 2U}) run.all.crash(place);
  for (const std::size_t place : {1U, 2U}) {
    run.all.machines[place].drive->log_stands_until = 0ms;
    run.all.start(place);
  }
  run.all.run_for(4s);
  run.all.wipe(0);
}

void followers_crash_before_they_write(trial& run) {
  for (const std::size_t place : {1U, 2U})
    run.all.machines[place].drive->log_stands_until = run.all.time.now + 1s;
  run.client(0).publish(watched, 1);
  run.all.run_for(50ms);
  go_on_without_the_leader(run);
}

void the_replica_that_lags_stands_alone(trial& run) {
  run.all.crash(2);
  run.client(0).publish(watched, 1);
  await_step(run, [&] { return run.book.unsettled_count() == 0; });
  intercept(run, [](std::size_t from, std::size_t, std::vector<raft_note>& notes, groups_frame&) {
    std::erase_if(notes,
                  [from](const raft_note& one) { return from == 1 && one.what == note_kind::ask_vote; });
  });
  go_on_without_the_leader(run);
}

// The second and the third node stand in the same term, and the first one crashes between their requests.
void a_voter_crashes_between_two_candidates(trial& run) {
  auto& all = run.all;
  std::map<std::size_t, raft_note> requests;
  std::map<std::uint64_t, std::size_t> votes;  // by term
  std::size_t is_heard = 0;
  intercept(run, [&](std::size_t from, std::size_t to, std::vector<raft_note>& notes, groups_frame&) {
    std::erase_if(notes, [&](const raft_note& one) {
      if (one.is_granted && !one.is_trial && votes.try_emplace(one.term, to).first->second != to)
        all.time.fail("a replica votes once in a term", name_at(from));
      if (from == 0) return one.what != note_kind::vote;
      if (to != 0 || one.what != note_kind::ask_vote || requests.contains(from)) return true;
      if (one.is_trial) return false;
      requests[from] = one;
      all.freeze(from, true);
      return true;
    });
    if (from == is_heard && to == 0) notes.push_back(requests.at(from));
  });
  await_step(run, [&] { return requests.size() == 2; });
  all.freeze(is_heard = 1, false);
  await_leader(run, 1);
  all.crash(1);
  all.crash(0);
  all.start(0);
  all.run_for(50ms);
  all.freeze(is_heard = 2, false);
  all.run_for(500ms);
  all.net.on_groups_frame = nullptr;
}

// Of four voters, the first takes out the fourth, and nobody hears of it. The second is elected, and takes out the first with
// only the fourth behind it. Then the first is elected by the third.
void two_leaders_change_the_replicas(trial& run) {
  const auto stage = [&run](std::size_t candidate, std::size_t leaving,
                            std::set<std::pair<std::size_t, std::size_t>> appends) {
    intercept(run, [candidate, leaving, appends](std::size_t from, std::size_t to,
                                                 std::vector<raft_note>& notes, groups_frame& all) {
      all.claims.reset();
      all.condition.is_leaving = from == 4 || (from == leaving && to == candidate);
      std::erase_if(notes, [&](const raft_note& one) {
        if (one.what == note_kind::append) return !appends.contains({from, to});
        return one.what == note_kind::ask_vote && (from != candidate || to == leaving || to < 2);
      });
    });
  };
  stage(0, 4, {{0, 1}, {0, 2}, {0, 3}});
  run.all.run_for(500ms);
  stage(0, 3, {});
  run.all.run_for(200ms);
  stage(1, 0, {{1, 3}});
  await_leader(run, 1);
  run.all.run_for(500ms);
  stage(0, 3, {{1, 3}, {0, 2}});
  run.all.run_for(6s);
}

void a_leader_seems_dead(trial& run) {
  run.all.net.cuts_refuse = true;
  run.all.isolate(0);
  run.all.run_for(500ms);
}

void a_confirm_dies_with_the_leader(trial& run) {
  run.all.cut(0, 1);
  run.client(1).publish(watched, 1);
  run.all.run_for(30ms);
  run.all.crash(0);
}

void the_leader_dies_under_a_consumer(trial& run) {
  run.client(1).consume_from(watched);
  run.client(1).publish(watched, 1);
  run.all.run_for(50ms);
  run.all.crash(0);
}

void a_consumer_holds_on(trial& run) {
  the_leader_dies_under_a_consumer(run);
  run.all.run_for(500ms);
}

void an_answer_finds_no_leader(trial& run) {
  the_leader_dies_under_a_consumer(run);
  run.client(1).acknowledge_all();
  run.all.run_for(500ms);
}

void a_delivery_lies_in_a_frozen_node(trial& run) {
  run.client(1).consume_from(watched);
  run.all.run_for(50ms);
  run.all.freeze(1, true);
  run.client(0).publish(watched, 1);
  run.all.run_for(50ms);
  run.client(2).consume_from(watched);
  run.all.run_for(7s);
}

}  // namespace

TEST_CASE("whole nodes show a forgotten vote", "[defects]") {
  expect_found("forget_vote", "a replica votes once in a term", a_voter_crashes_between_two_candidates);
}

TEST_CASE("whole nodes show a follower that is counted before it wrote", "[defects]") {
  expect_found("count_before_write", "nothing confirmed is lost", followers_crash_before_they_write);
}

TEST_CASE("whole nodes show an election without the longest log", "[defects]") {
  expect_found("elect_short_log", "nothing confirmed is lost", the_replica_that_lags_stands_alone);
}

TEST_CASE("whole nodes show a change of replicas before the leader has committed", "[defects]") {
  expect_found("membership_hole", "there are never two leases", two_leaders_change_the_replicas, 5);
}

TEST_CASE("whole nodes show a wiped voter under its old id", "[defects]") {
  expect_found("wiped_voter", "a term has one leader", the_replica_that_lags_stands_alone);
}

TEST_CASE("whole nodes show a lease that begins before the old one has ended", "[defects]") {
  expect_found("no_lease_wait", "there are never two leases", a_leader_seems_dead);
}

TEST_CASE("whole nodes show publishes that are not counted", "[defects]") {
  expect_found("no_counting", "nothing is doubled", a_confirm_dies_with_the_leader);
}

TEST_CASE("whole nodes show a proxy that claims nothing", "[defects]") {
  expect_found("no_claims", "a connected client keeps what it holds", a_consumer_holds_on);
}

TEST_CASE("whole nodes show a proxy that forgets acknowledgements", "[defects]") {
  expect_found("forget_acks", "acknowledged means gone", an_answer_finds_no_leader);
}

TEST_CASE("whole nodes show a delivery that needs no permit", "[defects]") {
  // The end of the session drops the delivery about every other time.
  expect_found("no_permit", "a second delivery is marked", a_delivery_lies_in_a_frozen_node, 3, 20);
}

TEST_CASE("a leader that all nodes refuse for a moment takes nothing from their clients", "[defects]") {
  expect_found("no_claims", "a connected client keeps what it holds", [](trial& run) {
    run.client(1).consume_from(watched);
    run.client(0).publish(watched, 1);
    // The refusal has to meet a write of the leader, whose end renews the lease.
    for (int round = 0; round < 12; ++round) {
      run.all.run_for(1s);
      run.client(0).publish(watched, 1);
      run.all.run_for(ms{round % 4});
      run.all.net.cuts_refuse = true;
      run.all.isolate(0);
      run.all.run_for(100ms);
      run.all.mend();
      run.all.run_for(300ms);
      run.hand_over(run.book.groups.at(watched), 0);
    }
  });
}

TEST_CASE("a leader that stood still until its sessions ended takes nothing from clients of others",
          "[defects]") {
  expect_found("no_claims", "a connected client keeps what it holds", [](trial& run) {
    run.client(1).consume_from(watched);
    run.client(0).publish(watched, 1);
    run.all.run_for(50ms);
    intercept(run, [](std::size_t, std::size_t, std::vector<raft_note>& notes, groups_frame&) {
      std::erase_if(notes, [](const raft_note& one) { return one.what == note_kind::ask_vote; });
    });
    run.all.freeze(0, true);
    run.all.run_for(run.all.down_after + 500ms);
    run.all.freeze(0, false);
    run.all.run_for(1s);
  });
}

TEST_CASE("a leader that has just started waits for a node that is not connected yet", "[defects]") {
  expect_found("no_claims", "a connected client keeps what it holds", [](trial& run) {
    run.client(1).consume_from(watched);
    run.client(0).publish(watched, 1);
    run.all.run_for(50ms);
    intercept(run, [](std::size_t from, std::size_t, std::vector<raft_note>& notes, groups_frame&) {
      std::erase_if(notes,
                    [from](const raft_note& one) { return from != 0 && one.what == note_kind::ask_vote; });
    });
    run.all.crash(0);
    run.all.net.connects_at[{0, 1}] = run.all.time.now + 600ms;
    run.all.start(0);
    run.all.run_for(1500ms);
  });
}

TEST_CASE("whole nodes show a replica that has another message than its leader", "[defects]") {
  trial run{1, 3};
  const auto outcome = run.outcome_of([&](trial&) {
    run.begin();
    const auto follower = (run.all.leader_of(run.book.groups.at(target::stream))->place + 1) % 3;
    run.all.net.on_groups_frame = [follower](std::size_t, std::size_t to, frame& what) {
      auto octets = what.head.asChars();
      const auto at = std::string_view{octets.begin(), octets.size()}.find("json");
      if (to == follower && at != std::string_view::npos) octets[at] = 'J';
    };
    run.client(0).publish(target::stream, 1);
    run.all.run_for(50ms);
    run.finish();
  });
  CHECK(outcome.substr(0, outcome.find(':')) == "replicas have equal stores");
}

}  // namespace posthorn::cluster::simulated
