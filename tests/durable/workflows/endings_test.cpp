// How runs end and are retried when children, compensations or receivers fail.
#include "broker/broker.hpp"
#include "tests/durable/workflows/outage.hpp"

#include <catch2/generators/catch_generators.hpp>

namespace endings_test {

using namespace saga;

flow<Balance> pay_by_child(workflow& w, Deposit::Reader) {
  w.on_failure<Transfer>("act", job("refund"));
  if (const auto paid = co_await w.child<Deposit, Balance>("part/1"); !paid) co_return paid;
  co_return co_await act(w, "ship");
}

TEST_CASE_METHOD(outage, "a retry runs the descendants again whose effects were undone", "[workflow]") {
  add(pay_by_child);
  add_child("part", [](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_return co_await w.child<Deposit, Balance>("leaf/1");
  });
  add_child("leaf", charge_only);
  refuses = {"ship"};
  start();
  repair_and_retry();
  CHECK(done == "charge refund charge ship");
  CHECK(keys["charge"].size() == 2);
}

TEST_CASE_METHOD(outage, "a retry does not repeat a child that somebody else has started or retried",
                 "[workflow]") {
  add(pay_by_child);
  add_child("part", charge_only);
  const bool is_shared = GENERATE(false, true);
  // The parent can only join a run that has the input of its child.
  if (is_shared) start(0, "part/1");
  refuses = {"charge", "ship"};
  start();
  repair_and_retry("part/1");
  repair_and_retry();
  CHECK(done == (is_shared ? "charge refund ship" : "refund charge ship"));
}

TEST_CASE_METHOD(outage, "a retry repeats only the failed branch, with its key unless it was refused",
                 "[workflow]") {
  add_child("part", charge_only);
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto pack = [&w]() -> flow<Balance> {
      co_await w.sleep(1h);
      co_return co_await act(w, "pack");
    };
    co_return std::get<0>(co_await w.all(w.child<Deposit, Balance>("part/1"), pack()));
  });
  const bool is_refused = GENERATE(false, true);
  (is_refused ? refuses : down) = {"charge"};
  start();
  node.advance(2h);
  repair_and_retry();
  CHECK(field("state") == "completed");
  CHECK(done == "pack charge");
  CHECK(keys["charge"].size() == (is_refused ? 2U : 1U));
}

TEST_CASE_METHOD(outage, "a failed compensation stays a problem until it is retried or skipped",
                 "[workflow]") {
  add(charge_and_ship);
  refuses = {"ship"};
  down = {"refund"};
  start();
  node.advance(1h);
  node.crash_and_restart(8 * 24h);
  node.advance(1s);
  CHECK(problems() == "compensation_failed 1");
  CHECK(field("state") == "compensation_failed");
  CHECK_THROWS_WITH((node.ask<Deposit, Balance>("run/1")), ContainsSubstring("the compensation in step 4"));
  SECTION("retried") {
    repair_and_retry();
    CHECK(done == "charge refund charge ship");
    CHECK(keys["refund"].size() == 1);
  }
  SECTION("cancelled during its retry") {
    node.retry_run("run/1");
    node.cancel_run("run/1");
    repair_and_retry();
    CHECK(done == "charge refund");
    CHECK(field("state") == "cancelled");
  }
  SECTION("skipped") {
    node.skip_compensation("run/1");
    node.run();
    CHECK(field("state") == "failed");
    node.sleep(8 * 24h);
    CHECK_THROWS(shown());
  }
  CHECK(problems().empty());
}

TEST_CASE_METHOD(outage, "code that throws keeps its last outcome and its compensations", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await act(w, "charge");
    w.on_failure<Transfer>("act", job("refund"));
    w.send<Transfer>("act/1", job("mail"));
    throw std::runtime_error{"a bug"};
  });
  start();
  node.crash_and_restart();
  node.run();
  CHECK(steps() == "call:done on_failure:done");
  CHECK(problems() == "workflow_stopped 1");
  CHECK_THAT(node.broker().metrics(), ContainsSubstring("runs_stopped{kind=\"run\"} 1\n"));
  CHECK_THAT(node.broker().metrics(), ContainsSubstring("runs_in_state{kind=\"run\",state=\"running\"} 1\n"));
  node.cancel_run("run/1");
  node.run();
  CHECK(done == "charge refund");
  CHECK(problems().empty());
}

TEST_CASE_METHOD(outage, "a stopped run is shown as stopped after it has slept", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await act(w, "charge");
    throw std::runtime_error{"a bug"};
  });
  start();
  node.advance(5min);
  CHECK(field("state") == "stopped");
  node.advance(5min);
  CHECK_THAT(field("problem"), ContainsSubstring("a bug"));
}

TEST_CASE_METHOD(outage, "a parent compensates after its child, and a terminated run does not",
                 "[workflow]") {
  add(pay_by_child);
  add_child("part", [](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("act", job("release"));
    co_await w.sleep(24h);
    co_return amount(0);
  });
  start();
  down = {"release"};
  node.cancel_run("run/1");
  node.advance(5min);
  CHECK(field("state") == "compensating");
  const std::string terminated = GENERATE("", "run/1", "part/1");
  if (!terminated.empty()) node.terminate_run(terminated);
  node.run();
  down = {};
  node.advance(1h);
  CHECK(done == (terminated.empty() ? "release refund" : terminated == "run/1" ? "release" : "refund"));
  CHECK(field("state") == (terminated == "run/1" ? "terminated" : "cancelled"));
  CHECK(caller.count() == 1);
}

TEST_CASE_METHOD(outage, "a compensation without a receiver is a problem, and can be skipped", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await act(w, "charge");
    w.on_failure<Transfer>("act", job("refund"));
    w.on_failure<Transfer>("renamed", job("release"));
    w.send<Transfer>("nowhere");
    co_return amount(0);
  });
  start();
  node.cancel_run("run/1");
  node.advance(1h);
  CHECK(field("state") == "compensating");
  CHECK_THAT(steps(), ContainsSubstring("send:withdrawn compensate:waiting"));
  CHECK_THAT(node.broker().problems().at(0).reason, ContainsSubstring("'renamed'"));
  std::string expected = "charge refund";
  SECTION("skipped") { node.skip_compensation("run/1"); }
  SECTION("a queue appears") { node.declare_queue("renamed"), node.retry_run("run/1"); }
  SECTION("an activity appears") {
    node.add(provider("renamed")).restart();
    expected = "charge release refund";
  }
  node.advance(1s);
  CHECK(done == expected);
  CHECK(field("state") == "cancelled");
  CHECK(problems().empty());
}

TEST_CASE_METHOD(outage, "a step without a receiver times out", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto [lost, behind] =
        co_await w.all(w.call<Transfer, Balance>("renamed").within(1h), act(w, "ship"));
    co_return amount(lost.timed_out() && behind);
  });
  start();
  node.advance(1h);
  CHECK(result() == 1);
  CHECK(problems().empty());
}

}  // namespace endings_test
