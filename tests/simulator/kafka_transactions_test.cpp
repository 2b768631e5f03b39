// Kafka's transactions on three simulated nodes. tests/README.md says how to run more histories, or one again.
#include "cluster/groups/group_frames.hpp"
#include "tests/simulator/kafka_workload.hpp"
#include "tests/simulator/seeded_runs.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace posthorn::cluster::simulated::kafka_clients {

namespace {

constexpr std::size_t node_count = 3;
using scenario = std::function<void(trial&, workload&)>;

seeded::history history_of(const scenario& play, const std::string& defect = {}) {
  return [play, defect](std::uint64_t seed) {
    trial run{seed, node_count};
    run.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
    run.all.defect = defect;
    workload load{run};
    run.outcome_of([&](trial&) {
      load.begin();
      play(run, load);
      load.finish();
    });
    return run.all.time;
  };
}

void check_defect(const std::string& defect, const scenario& play) {
  CHECK(history_of(play)(1).failure == std::string{});
  CHECK_THAT(history_of(play, defect)(1).failure, Catch::Matchers::StartsWith(workload::atomicity));
}

std::size_t run_to_step(world& all, const std::string& step) {
  const auto place = all.run_to_point("transaction." + step, 20s);
  if (!place) throw std::runtime_error{"no node reaches the step " + step};
  return *place;
}

// `run_to_crash` returns a node. The victims are that node, each of the others, and then all three.
scenario crashes(const std::function<std::size_t(world&, workload&)>& run_to_crash) {
  return [run_to_crash](trial& run, workload& load) {
    load.may_abort = false;
    load.start_producer("a");
    for (std::size_t round = 0; round < 2 * (node_count + 1); ++round) {
      const auto victim = round / 2;
      const auto place = run_to_crash(run.all, load);
      if (round % 2 == 1) load.restart_producers();
      for (std::size_t each = 0; each < node_count; ++each) {
        if (each == victim || victim == node_count) run.all.crash((place + each) % node_count);
      }
      run.all.run_for(run.all.time.chance.up_to(300));
      load.mend();
      load.await_commits();
    }
  };
}

// An undisturbed commit measures the length of the next one. Its markers take about as long again.
std::size_t run_into_commit(world& all, workload& load) {
  run_to_step(all, "offsets");
  const auto before = load.transaction_count();
  const auto count = seeded::count_steps(all, [&] { return load.transaction_count() != before; });
  const auto place = run_to_step(all, "offsets");
  seeded::run_fewer_steps_than(all, 2 * count);
  return place;
}

void storm_with_zombies(trial& run, workload& load) {
  auto& chance = run.all.time.chance;
  const std::array ids{"a", "b", "c"};
  for (const auto* id : ids) load.start_producer(id);
  load.await_commits();
  for (auto left = 3 + chance.below(4); left != 0; --left) {
    if (!chance.one_in(3)) run.all.mend();
    run.all.run_for(chance.up_to(500));
    load.start_producer(ids.at(chance.below(ids.size())));
    run.all.run_for(chance.up_to(20));
    harm(run, /*may_wipe=*/false);
    run.all.run_for(chance.up_to(chance.one_in(3) ? 3000 : 300));
  }
  load.mend();
  load.await_commits();
}

// The coordinator still reaches the participants, but its writes reach no replica. It also stores the offsets.
void lose_a_decision(trial& run, workload& load) {
  load.may_abort = false;
  load.start_producer("a");
  load.await_commits();
  const auto place = run_to_step(run.all, "offsets");
  run.all.net.on_groups_frame = [place](std::size_t from, std::size_t, frame& what) {
    if (from != place) return;
    auto read = read_groups_frame(what, {}).value();
    read.notes.clear();
    what = to_frame(read);
  };
  run.all.run_for(100ms);
  load.kill_producers();
  run.all.crash(place);
  run.await("the others take over", 10s, [&] { return run.all.has_leaders(); });
}

// The marker of the first transaction arrives again during a later one, as if a deposed coordinator had sent it.
void repeat_a_marker(trial& run, workload& load) {
  load.may_abort = false;
  const auto& producer = load.start_producer("a");
  load.await_commits();
  run_to_step(run.all, "offsets");
  load.kill_producers();
  const kafka::step_request marker{.step = kafka::transaction_step::commit,
                                   .producer = producer.identity,
                                   .serial = 1,
                                   .count = 1,
                                   .coordinator = kafka::coordinator_index("a")};
  leading_port(*find_led(run.all, topic_name, 0).value().definition)
      ->post(call_mailbox{std::make_shared<kafka::step_call>(marker, [](kafka::step_reply) {})});
}

}  // namespace

TEST_CASE("a Kafka transaction is atomic with a crash after any of its steps", "[kafka][kafka_crashes]") {
  const std::array steps{"added",   "opened", "offsets",  "checked",
                         "decided", "marked", "notified", "finished"};
  seeded::check_seeds(steps.size(), [&](std::uint64_t seed) {
    const auto* const step = steps.at(seed % steps.size());
    UNSCOPED_INFO(step);
    return history_of(crashes([step](world& all, workload&) {
      // A transaction takes some steps once for each participant.
      for (auto skipped = all.time.chance.below(4); skipped != 0; --skipped) run_to_step(all, step);
      return run_to_step(all, step);
    }))(seed);
  });
}

TEST_CASE("a Kafka commit is atomic with a crash between any two scheduler steps", "[kafka][kafka_steps]") {
  seeded::check_seeds(4, history_of(crashes(run_into_commit)));
}

TEST_CASE("Kafka transactions are atomic through random faults, with zombie producers",
          "[kafka][kafka_storm]") {
  seeded::check_seeds(10, history_of(storm_with_zombies));
}

TEST_CASE("a seed repeats its history of Kafka transactions", "[kafka][repeatable]") {
  seeded::check_repeatable(history_of(storm_with_zombies));
}

TEST_CASE("a Kafka marker is sent only after the decision is durable", "[kafka][defects]") {
  check_defect("marker_before_decision", lose_a_decision);
}

TEST_CASE("a late Kafka marker does not end a later transaction", "[kafka][defects]") {
  check_defect("marker_ignores_serial", repeat_a_marker);
}

}  // namespace posthorn::cluster::simulated::kafka_clients
