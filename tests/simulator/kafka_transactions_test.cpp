// Kafka's transactions on three simulated nodes. docs/testing.md says how to run more histories, or one again.
#include "cluster/groups/group_frames.hpp"
#include "tests/simulator/kafka_workload.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace posthorn::cluster::simulated::kafka_clients {

namespace {

constexpr std::size_t node_count = 3;
using scenario = std::function<void(trial&, workload&)>;

std::uint64_t from_environment(const char* variable, std::uint64_t otherwise) {
  const char* text = std::getenv(variable);
  return text != nullptr ? std::stoull(text) : otherwise;
}

// Returns the check that failed, or an empty string.
std::string failure_in(const scenario& play, std::uint64_t seed = 1, const std::string& defect = {}) {
  trial run{seed, node_count};
  run.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
  run.all.defect = defect;
  workload load{run};
  return run.outcome_of([&](trial&) {
    load.begin();
    play(run, load);
    load.finish();
  });
}

void check_seeds(std::uint64_t usual_count, const scenario& play) {
  const auto first = from_environment("SIMULATOR_SEED", 1);
  const auto count =
      from_environment("SIMULATOR_COUNT", std::getenv("SIMULATOR_SEED") != nullptr ? 1 : usual_count);
  for (auto seed = first; seed < first + count; ++seed) {
    INFO("SIMULATOR_SEED=" << seed);
    CHECK(failure_in(play, seed) == std::string{});
  }
}

void check_defect(const std::string& defect, const scenario& play) {
  CHECK(failure_in(play) == std::string{});
  CHECK_THAT(failure_in(play, 1, defect), Catch::Matchers::StartsWith(workload::atomicity));
}

std::size_t run_to_step(world& all, const std::string& step) {
  const auto place = all.run_to_point("transaction." + step, 20s);
  if (!place) throw std::runtime_error{"no node reaches the step " + step};
  return *place;
}

// The victims are the node that took the step, each of the others, and then all three.
void crash_after(const std::string& step, bool kills_producer, world& all, workload& load) {
  for (std::size_t victim = 0; victim <= node_count; ++victim) {
    const auto place = run_to_step(all, step);
    if (kills_producer) load.restart_producers();
    for (std::size_t each = 0; each < node_count; ++each) {
      if (each == victim || victim == node_count) all.crash((place + each) % node_count);
    }
    all.run_for(all.time.chance.up_to(300));
    load.mend();
    load.await_commits();
  }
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

TEST_CASE("a Kafka transaction is atomic with a crash after any of its steps", "[kafka]") {
  for (const auto* step :
       {"added", "opened", "offsets", "checked", "decided", "marked", "notified", "finished"}) {
    INFO(step);
    check_seeds(1, [step](trial& run, workload& load) {
      load.may_abort = false;
      load.start_producer("a");
      for (const bool kills_producer : {false, true}) crash_after(step, kills_producer, run.all, load);
    });
  }
}

TEST_CASE("Kafka transactions are atomic through random faults, with zombie producers", "[kafka]") {
  check_seeds(1 + POSTHORN_SIMULATOR_COUNT / 30, storm_with_zombies);
}

TEST_CASE("a Kafka marker is sent only after the decision is durable", "[kafka][defects]") {
  check_defect("marker_before_decision", lose_a_decision);
}

TEST_CASE("a late Kafka marker does not end a later transaction", "[kafka][defects]") {
  check_defect("marker_ignores_serial", repeat_a_marker);
}

}  // namespace posthorn::cluster::simulated::kafka_clients
