// A step with an undo is kept by the code, or undone. Each case runs in the node and in a worker.
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <algorithm>

namespace run_undos_test {

using namespace saga;

struct placement : simulated_worker::mode {
  placement() {
    serves = [this](const actor_kind& kind) { return is_in_worker && kind.is_workflow; };
  }

  const bool is_in_worker = GENERATE(false, true);
};

struct banks : placement, world {
  // The actors of the kind `slow` answer an `Ask` after this time.
  void add_slow_bank(std::chrono::milliseconds delay) {
    node.add(durable<Announce>("slow")
                 .on<Ask>([delay](turn<Announce>& t, Ask::Reader) {
                   t.state().setKey(t.defer());
                   t.remind<Fail>("due", delay);
                 })
                 .on<Fail>([](turn<Announce>& t, Fail::Reader) {
                   t.reply<Balance>(t.state().getKey(), amount(1));
                 }));
  }
  bool is_listed() {
    return std::ranges::any_of(node.broker().problems(),
                               [](const auto& one) { return one.what == problem_kind::compensation_failed; });
  }
};

// Its undo writes the digit 1.
auto slow_charge(workflow& w, std::chrono::milliseconds limit) {
  return w.ask<Ask, Balance>("slow/1", limit).undo_by<Transfer>("seat/1", amount(1));
}

// The second bank writes the digit 2.
flow<Balance> try_two_banks(workflow& w, Deposit::Reader) {
  const auto first = co_await slow_charge(w, 10s);
  if (!first) w.send<Transfer>("seat/1", amount(2));
  co_return amount(first.timed_out() ? 2 : 1);
}

TEST_CASE_METHOD(banks, "a step that has timed out is undone before the code sees that", "[undo]") {
  add_slow_bank(20s);
  add(try_two_banks);
  start();
  node.advance(15s);
  CHECK(field("state") == "running");
  CHECK(shown().at("waits_for").as_array().size() == 1);
  if (GENERATE(false, true)) node.crash_and_restart();
  node.advance(30s);
  CHECK(result() == 2);
  CHECK(digits() == 12);
  CHECK(steps() == "ask:timed_out on_failure:done send:done");
  CHECK(shown().at("steps").at(1).at("late_outcome") == "done");
}

TEST_CASE_METHOD(banks, "code that reconciles sees a timeout at once, and keeps the step", "[undo]") {
  add_slow_bank(20s);
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto first = co_await slow_charge(w, 10s).reconciles();
    w.send<Transfer>("seat/1", amount(2));
    co_return amount(first.timed_out() ? 2 : 1);
  });
  start();
  node.advance(15s);
  CHECK(result() == 2);
  node.advance(1h);
  CHECK(digits() == 2);
}

TEST_CASE_METHOD(banks, "a completed run is kept until it has undone a very late success", "[undo]") {
  add_slow_bank(40 * 24h);
  add(try_two_banks);
  start();
  node.advance(2min);
  CHECK(result() == 2);
  CHECK(!is_listed());
  node.sleep(35 * 24h);
  node.advance(1min);
  CHECK(is_listed());
  node.sleep(5 * 24h);
  node.advance(1min);
  CHECK(digits() == 21);
  CHECK(!is_listed());
}

TEST_CASE_METHOD(banks, "a run undoes the loser of a race before it completes or continues", "[undo]") {
  const bool withdraws = GENERATE(false, true), continues = GENERATE(false, true);
  add_slow_bank(20s);
  add([=](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (in.getAmount() == 0) co_return amount(5);
    const auto charge = slow_charge(w, 1h);
    if (withdraws) {
      co_await w.any(charge, w.sleep(1s));
    } else {
      co_await w.race(charge, w.sleep(1s));
    }
    if (continues) w.continue_as_new<Deposit>(amount(0));
    co_return amount(5);
  });
  start();
  node.advance(15s);
  CHECK(field("state") == "running");
  node.advance(15s);
  CHECK(result() == 5);
  CHECK(digits() == 1);
}

TEST_CASE_METHOD(banks, "a cancellation skips no clean-up while ended code waits for an undo", "[undo]") {
  const bool continues = GENERATE(false, true);
  add_slow_bank(20s);
  add([continues](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto guard = w.on_cancel([&w]() -> flow<> {
      w.send<Transfer>("seat/1", amount(2));
      co_return;
    });
    if (in.getAmount() == 0) co_await w.sleep(1h);
    const auto charge = slow_charge(w, 1h);
    co_await w.any(charge, w.sleep(1s));
    if (continues) w.continue_as_new<Deposit>(amount(0));
    co_return amount(5);
  });
  start();
  node.advance(15s);
  node.cancel_run("run/1");
  node.advance(1min);
  CHECK(field("state") == (continues ? "cancelled" : "completed"));
  CHECK(digits() == (continues ? 12U : 1U));
}

TEST_CASE_METHOD(banks, "the plan of a reset includes a step whose undo is still to come", "[undo]") {
  add_slow_bank(20s);
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto charge = slow_charge(w, 10s);
    co_await w.race(charge, w.sleep(1s));
    co_await w.sleep(1h);
    const auto paid = co_await charge;
    co_return amount(paid ? 1 : 0);
  });
  start();
  node.advance(15s);
  CHECK(node.plan_reset("run/1", 4).value().step == 1);
}

TEST_CASE_METHOD(banks, "a step is undone once if its run then fails or is cancelled", "[undo]") {
  const bool cancels = GENERATE(false, true);
  add_slow_bank(20s);
  add([](workflow& w, Deposit::Reader) -> flow<Balance> { co_return co_await slow_charge(w, 10s); });
  start();
  node.advance(15s);
  if (cancels) node.cancel_run("run/1");
  node.advance(1h);
  CHECK(field("state") == (cancels ? "cancelled" : "failed"));
  CHECK(digits() == 1);
  CHECK(steps() == "ask:timed_out on_failure:done compensate:done");
}

TEST_CASE_METHOD(banks, "a call that was given up is undone, and a failed undo is listed", "[undo]") {
  const auto undos = std::make_shared<int>(0);
  add([undos](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto refund = [](const std::shared_ptr<int>& count) {
      if (++*count == 1) throw permanent_failure{"the bank is closed"};
    };
    const auto paid = co_await w.call<Deposit, Balance>("card", amount(-1)).undo(refund, undos);
    co_return amount(paid ? 0 : 7);
  });
  start();
  node.advance(1h);
  CHECK(result() == 7);
  CHECK(field("state") == "compensation_failed");
  CHECK(is_listed());
  const bool retries = GENERATE(false, true);
  retries ? node.retry_run("run/1") : node.skip_compensation("run/1");
  node.advance(1min);
  CHECK(*undos == (retries ? 2 : 1));
  CHECK(field("state") == "completed");
  CHECK(!is_listed());
}

TEST_CASE_METHOD(banks, "a termination undoes nothing", "[undo]") {
  add_slow_bank(20s);
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    w.send<Transfer>("seat/1", amount(3));
    co_return co_await try_two_banks(w, in);
  });
  start();
  node.advance(15s);
  node.terminate_run("run/1");
  node.advance(1h);
  CHECK(field("state") == "terminated");
  CHECK(digits() == 3);
}

TEST_CASE_METHOD(banks, "the newest waits get a signal, in the order in which they began", "[undo]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto loser = w.signal<Remind>();
    co_await w.race(loser, w.sleep(1s));
    const auto first = w.signal<Remind>();
    const auto second = w.signal<Remind>();
    co_await w.all(first, second);
    co_return amount(10 * first.result()->getAmount() + second.result()->getAmount());
  });
  start();
  node.advance(2s);
  node.send<Remind>("run/1", amount(1));
  node.run();
  if (GENERATE(false, true)) node.crash_and_restart();
  node.send<Remind>("run/1", amount(2));
  node.advance(30s);
  CHECK(result() == 12);
}

}  // namespace run_undos_test
