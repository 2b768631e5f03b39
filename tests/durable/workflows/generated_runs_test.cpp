// Generated workflows give the same result through outages, and never get another past.
#include "base/random.hpp"
#include "broker/broker.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workers/protocol/item.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

namespace generated_runs_test {

using namespace saga;

struct dice {
  std::uint64_t state;

  unsigned below(unsigned limit) { return static_cast<unsigned>(next_random(state) % limit); }
};

enum class op : std::uint8_t { any, race, call, send };

struct statement {
  op what = op::any;
  unsigned deadline = 0;  // the index of the deadline that an `any` or a `race` waits for
  std::int64_t cents = 0;
};

// All deadlines are set at the start, so that an outage cannot move them.
struct program {
  explicit program(dice& random) {
    for (auto& one : deadlines) one = 1s * (2 + random.below(20));
    for (auto& one : statements)
      one = {static_cast<op>(random.below(4)), random.below(2), 1 + random.below(9)};
    // No call follows a race. Its losers take the signals that arrive during a call, which an outage makes longer.
    for (std::size_t at = 0; at < statements.size(); ++at) {
      auto& what = statements.at(at).what;
      const bool is_early = at < statements.size() / 2;
      if (is_early && what == op::race) what = op::any;
      if (!is_early && what == op::call) what = op::send;
    }
  }

  std::array<std::chrono::milliseconds, 2> deadlines{};
  std::array<statement, 12> statements{};
};

// The result is a hash of all that the code has seen. `reached` counts the statements that have begun.
flow<Balance> interpret(workflow& w, program code, std::size_t& reached) {
  const std::array deadlines{w.sleep(code.deadlines[0]), w.sleep(code.deadlines[1])};
  co_await w.any(deadlines[0], deadlines[1], w.sleep(1ms));
  std::int64_t seen = 0;
  std::vector<step<Remind>> bids;
  std::vector<step<Fail>> pauses;
  reached = 0;
  for (const auto& next : code.statements) {
    ++reached;
    std::int64_t number = 0;
    if (next.what == op::send) {
      w.send<Transfer>("seat/1", amount(next.cents));
    } else if (next.what == op::call) {
      const auto paid = w.call<Deposit, Balance>("card", amount(next.cents));
      number = (co_await paid)->getAmount();
    } else {
      const auto bid = bids.emplace_back(w.signal<Remind>());
      const auto pause = pauses.emplace_back(w.signal<Fail>());
      const auto& deadline = deadlines.at(next.deadline);
      const auto group = next.what == op::any ? w.any(pause, deadline, bid) : w.race(deadline, pause, bid);
      const auto first = co_await group;
      number = first == 2 ? bid.result()->getAmount() : static_cast<std::int64_t>(first);
    }
    seen = (seen * 31 + number) % 1'000'000'007;
  }
  // The run has to read the signals that the losers have taken.
  const auto read_all = [](const auto& steps) {
    for (const auto& one : steps) {
      if (one.raw()->has_ended()) (void)one.result();
    }
  };
  read_all(bids);
  read_all(pauses);
  co_return amount(seen);
}

struct placement : simulated_worker::mode {
  explicit placement(bool is_in_worker) {
    serves = [is_in_worker](const actor_kind& kind) { return is_in_worker && kind.is_workflow; };
  }
};

struct trial : placement, world {
  trial(std::uint64_t seed, bool is_in_worker, bool has_faults)
      : placement{is_in_worker}, events{seed}, faults{~seed}, release{events} {
    if (has_faults) cached_runs_max = faults.below(2);
    const auto body = [this](workflow& w, Deposit::Reader) { return interpret(w, release, reached); };
    node.add(workflow_kind<Deposit, Balance>("run", body).idle_after(has_faults ? 10ms : 1h));
    start();
  }

  void pass_event(std::int64_t number, bool has_faults) {
    const auto pause = 500ms * (1 + events.below(5));
    const auto fault = has_faults ? faults.below(4) : 0;
    if (fault == 1) crash(1ms * faults.below(20'000));
    fault == 2 ? node.crash_and_restart(pause) : node.advance(pause);
    events.below(3) == 0 ? node.send<Fail>("run/1") : node.send<Remind>("run/1", amount(number));
    node.run();
  }

  dice events, faults;
  program release;
  std::size_t reached = 0;
};

std::int64_t result_of(std::uint64_t seed, bool is_in_worker, bool has_faults, const char* defect = "") {
  trial run{seed, is_in_worker, has_faults};
  for (int number = 10; number < 20; ++number) {
    run.node.broker().context().faults.in_workflows = defect;
    run.pass_event(number, has_faults);
  }
  run.node.advance(5min);
  return run.node.ask<Deposit, Balance>("run/1", amount(1))->getAmount();
}

constexpr std::uint64_t seed_count = 20;

TEST_CASE("a generated workflow has the same result through evictions, restarts and an absent worker",
          "[generated]") {
  bool finds_defect = false;
  for (std::uint64_t seed = 0; seed < seed_count; ++seed) {
    CAPTURE(seed);
    const auto calm = result_of(seed, /*is_in_worker=*/false, /*has_faults=*/false);
    CHECK(result_of(seed, /*is_in_worker=*/false, /*has_faults=*/true) == calm);
    CHECK(result_of(seed, /*is_in_worker=*/true, /*has_faults=*/true) == calm);
    finds_defect = finds_defect || result_of(seed, true, true, "deadlines_by_reminder") != calm;
  }
  CHECK(finds_defect);
}

void drop_digests(workers::item& next) {
  if (auto* const entries = next.head.if_contains("entries")) {
    for (auto& entry : entries->as_array()) entry.as_object().erase("digest");
  }
}

// Changes one message in the middle of a run. Returns true if the run stops exactly if it had sent that message.
bool keeps_its_past(std::uint64_t seed, bool has_defect) {
  trial run{seed, /*is_in_worker=*/has_defect || seed % 2 == 0, /*has_faults=*/false};
  if (has_defect) run.on_send = drop_digests;
  for (auto left = run.events.below(4); left != 0; --left) run.pass_event(1, /*has_faults=*/false);
  if (run.field("state") == "completed") return true;
  const auto at = run.events.below(static_cast<unsigned>(run.release.statements.size()));
  auto& changed = run.release.statements.at(at);
  const bool changes_past = at < run.reached && changed.what >= op::call;
  ++changed.cents;
  run.node.crash_and_restart();
  run.node.advance(5min);
  return run.field("state") == (changes_past ? "stopped" : "completed");
}

TEST_CASE("after a generated change, a run has the same past or stops", "[generated]") {
  bool finds_defect = false;
  for (std::uint64_t seed = 0; seed < seed_count; ++seed) {
    CAPTURE(seed);
    CHECK(keeps_its_past(seed, /*has_defect=*/false));
    finds_defect = finds_defect || !keeps_its_past(seed, /*has_defect=*/true);
  }
  CHECK(finds_defect);
}

}  // namespace generated_runs_test
