// Queues, actors and transactions make progress while faults last. workflow_storm_test.cpp checks that for runs.
#include "tests/simulator/lasting_faults.hpp"
#include "tests/simulator/seeded_runs.hpp"
#include "tests/simulator/transfer_trial.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace posthorn::cluster::simulated::progress {

namespace {

using Catch::Matchers::ContainsSubstring;
constexpr const char* goes_on = "work goes on while faults last";

// Each healthy node publishes to a queue, an actor and the stream, and reads the stream up to there.
void check_flow(trial& run, const lasting_faults& faults) {
  const auto places = faults.healthy_places();
  constexpr std::array targets{target::work, target::turns, target::stream};
  std::map<std::pair<std::size_t, target>, std::vector<std::uint64_t>> attempts;
  auto next_attempt = run.all.time.now;
  const auto has_arrived = [&](std::uint64_t id) { return run.book.is_confirmed_and_delivered(id); };
  run.await(goes_on, faults.time_for(4), [&] {
    // A node may reject publishes until its cut link is relayed.
    const bool tries = run.all.time.now >= next_attempt;
    if (tries) next_attempt += 5s;
    bool is_done = true;
    for (const auto place : places) {
      auto& client = run.client(place);
      client.acknowledge_all();
      is_done = is_done && client.stream_position() == run.book.stream_end();
      for (const auto which : targets) {
        client.consume_from(which);
        auto& ids = attempts[{place, which}];
        if (std::any_of(ids.begin(), ids.end(), has_arrived)) continue;
        is_done = false;
        if (!tries) continue;
        ids.push_back(run.book.next_id());
        client.publish(which, 1);
      }
    }
    return is_done;
  });
}

timeline flow_history(std::uint64_t seed, const std::string& defect) {
  trial run{seed, seed % 8 == 0 ? 5U : 3U};
  run.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
  run.all.defect = defect;
  run.all.limits.slows_when_quiet = true;
  run.outcome_of([&](trial&) {
    run.begin();
    run.all.run_for(500ms);
    run.is_under_load = run.book.allows_refusals = true;
    run.rush();
    lasting_faults faults{run.all};
    faults.begin();
    run.all.run_for(3s);
    run.is_under_load = false;
    check_flow(run, faults);
    check_flow(run, faults);
    faults.end();
    run.finish();
  });
  return run.all.time;
}

timeline transfer_history(std::uint64_t seed) {
  transfers::transfer_trial bank{seed};
  bank.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
  bank.all.limits.slows_when_quiet = true;
  bank.run.outcome_of([&](trial&) {
    bank.begin(8);
    lasting_faults faults{bank.all};
    faults.begin();
    for (const auto place : faults.healthy_places()) {
      const transfers::transfer_record* last = nullptr;
      bank.run.await(goes_on, faults.time_for(10), [&] {
        if (last != nullptr && last->reported == transaction_outcome::committed) return true;
        if (last == nullptr || last->reported)
          last = &bank.client(place)->start({{"in0", "in1"}, {"out2", transfers::audited_queue}});
        return false;
      });
    }
    faults.end();
    bank.finish();
  });
  return bank.all.time;
}

bool is_broken_by(const std::string& defect, const char* promise) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    if (flow_history(seed, defect).failure.starts_with(promise))
      return flow_history(seed, {}).failure.empty();
  }
  return false;
}

std::string stalls_of(const world& all) {
  std::string out;
  for (const auto& machine : all.machines) {
    for (const auto& one : machine.running->node->context().problems.of(problem_kind::stalled))
      out += one.reason + '\n';
  }
  return out;
}

// Returns the reasons that are listed 30 s after `harm`.
std::string stalls_after(const std::string& defect,
                         const std::function<void(world&, std::size_t leader)>& harm) {
  trial run{1, 3};
  run.all.defect = defect;
  std::string listed;
  const auto failure = run.outcome_of([&](trial&) {
    run.begin();
    for (const auto place : {0U, 1U, 2U}) run.client(place).consume_from(target::stream);
    run.all.run_for(1s);
    const auto leader = run.all.leader_of(run.book.groups.at(target::stream))->place;
    harm(run.all, leader);
    run.all.run_for(500ms);
    run.client(leader).publish(target::stream, 1);
    run.all.run_for(29s);
    listed = stalls_of(run.all);
    run.finish();
    run.await("the problem ends", 5s, [&] { return stalls_of(run.all).empty(); });
  });
  CHECK(failure == std::string{});
  return listed;
}

}  // namespace

TEST_CASE("queues and actors go on while faults last", "[progress][flow]") {
  seeded::check_seeds(50, [](std::uint64_t seed) { return flow_history(seed, {}); });
}

TEST_CASE("transactions commit while faults last", "[progress]") {
  seeded::check_seeds(30, transfer_history);
}

TEST_CASE("lasting faults reveal a fixed lease", "[progress-defects]") {
  CHECK(is_broken_by("fixed_lease", goes_on));
}

TEST_CASE("a problem names the link or disk for which work waits", "[stalls]") {
  const auto delay_all = [](world& all, std::size_t) {
    all.net.delays = {{{0, 1}, 100ms}, {{0, 2}, 100ms}, {{1, 2}, 100ms}};
  };
  CHECK(stalls_after({}, delay_all).empty());
  CHECK_THAT(stalls_after("fixed_lease", delay_all),
             ContainsSubstring("nothing is delivered; the link to 'mq"));
  const auto delay_one = [](world& all, std::size_t leader) {
    const auto far = (leader + 1) % 3;
    all.net.delays[std::minmax(leader, far)] = 400ms;
  };
  CHECK(stalls_after({}, delay_one).empty());
  CHECK_THAT(stalls_after("fixed_lease", delay_one), ContainsSubstring("the link to the leader 'mq"));
  const auto hang_followers = [](world& all, std::size_t leader) {
    for (const auto step : {1U, 2U}) all.machines[(leader + step) % 3].drive->log_stands_until = 24h;
  };
  CHECK_THAT(stalls_after({}, hang_followers), ContainsSubstring("cannot commit; the disk of 'mq"));
}

}  // namespace posthorn::cluster::simulated::progress
