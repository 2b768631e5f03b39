// The steps of workflows, on a test node.
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "tests/durable/workflows/saga.hpp"

#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace steps_test {

using namespace saga;

flow<Balance> hold_twice(workflow& w, std::string seat, std::chrono::milliseconds pause) {
  co_await w.ask<Deposit, Balance>(seat, 1h, amount(1));
  co_await w.sleep(pause);
  co_return co_await w.ask<Deposit, Balance>(seat, 1h, amount(10));
}

flow<Balance> child_code(workflow& w, Deposit::Reader in) {
  w.on_failure<Transfer>("seat/child", amount(7));
  co_await w.sleep(std::chrono::seconds{in.getAmount()});
  co_return amount(in.getAmount() * 2);
}

// Uses each kind of step once. An input above 100 fails it at the call.
flow<Balance> every_step(workflow& w, Deposit::Reader in) {
  const auto seat = "seat/" + w.id();
  const auto held = co_await w.ask<Deposit, Balance>(seat, 1h, amount(1));
  w.on_failure<Transfer>(seat, amount(1));
  w.on_failure<Transfer>(seat, amount(2));
  const auto drawn = w.run("draw", [] { return 1000; });
  w.publish<Deposit>("", seat, amount(100 * w.version("bonus", 1)));
  const auto [first, second] =
      co_await w.all(hold_twice(w, seat + "a", 2s), w.child<Deposit, Balance>("child/" + w.id(), amount(3)));
  co_await w.any(w.signal<Remind>(), w.sleep(1h));
  const auto paid = co_await w.call<Deposit, Balance>("card", amount(in.getAmount())).within(1h);
  if (!paid) co_return w.fail(paid.reason());
  w.send<Transfer>(seat, amount(9));
  co_return amount(held->getAmount() + drawn + first->getAmount() + second->getAmount() + paid->getAmount());
}

TEST_CASE("a crash at any fault point of any step neither loses nor repeats a step", "[workflow]") {
  const auto point =
      GENERATE(from_range(std::vector<std::string_view>{std::begin(fault_points), std::end(fault_points)}));
  const bool fails = GENERATE(false, true);
  for (unsigned nth = 1;; ++nth) {
    INFO(point << ' ' << nth << (fails ? " in a run that fails" : ""));
    world w{nth};
    w.add(every_step);
    w.node.add(workflow_kind<Deposit, Balance>("child", child_code));
    w.node.fail_at(point, nth);
    bool has_crashed = false;
    const auto pass = [&](std::chrono::milliseconds time) {
      w.node.advance(time);
      if (!w.node.has_crashed()) return false;
      w.node.crash_and_restart();
      w.node.advance(time);
      return has_crashed = true;
    };
    do w.caller.send<Deposit>("run/1", amount(fails ? 500 : 50));
    while (pass(10s));
    const auto signal = w.node.send<Remind>("run/1");
    if (pass(10s) && !signal.confirmed()) w.node.send<Remind>("run/1");
    pass(10s);
    w.node.crash_and_restart();
    REQUIRE(w.field("state") == (fails ? "failed" : "completed"));
    REQUIRE(w.balance() == 101);
    REQUIRE(w.balance("seat/1a") == 11);
    REQUIRE(w.digits() == (fails ? 21 : 9));
    REQUIRE(w.digits("seat/child") == 0);
    if (!fails) REQUIRE(w.node.ask<Deposit, Balance>("run/1")->getAmount() == 1 + 1000 + 11 + 6 + 50);
    if (!has_crashed) {
      REQUIRE(nth > 1);
      REQUIRE(w.caller.count() == 1);
      break;
    }
  }
}

TEST_CASE_METHOD(world, "an ask ends with a reply, a timeout, a rejection, or a turn without a reply",
                 "[workflow]") {
  std::vector<std::string> reasons;
  add([&](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto late = co_await w.ask<Ask, Balance>("seat/1", 3s);
    const auto rejected = co_await w.ask<Fail, Balance>("seat/1", 1h);
    const auto silent = co_await w.ask<Announce, Balance>("seat/1", 1h);
    const auto other = co_await w.ask<Deposit, Remind>("seat/1", 1h);
    co_await w.ask<Announce, void>("seat/1", 1h);
    reasons = {late.reason(), rejected.reason(), silent.reason(), other.reason()};
    co_return amount(late.timed_out() && !rejected.timed_out());
  });
  start();
  node.advance(5s);
  CHECK(result() == 1);
  CHECK(reasons == std::vector<std::string>{"no reply from 'seat/1' within 3000 ms", "no such seat",
                                            "'seat/1' handled the request, but did not reply",
                                            "'seat/1' replied with 'Balance', not with Remind"});
  CHECK(steps() == "ask:timed_out ask:failed ask:failed ask:failed ask:done");
}

TEST_CASE_METHOD(world, "an ask is undone if its actor has handled it without a usable reply", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    if (co_await w.ask<Announce, Balance>("seat/1", 1h).undo_by<Transfer>("seat/1", amount(1)))
      co_return amount(0);
    if (co_await w.ask<Deposit, Remind>("seat/1", 1h).undo_by<Transfer>("seat/1", amount(2)))
      co_return amount(0);
    if (co_await w.ask<Fail, Balance>("seat/1", 1h).undo_by<Transfer>("seat/1", amount(3)))
      co_return amount(0);
    co_return w.fail("it gives up");
  });
  start();
  node.advance(5s);
  CHECK(field("state") == "failed");
  // Each is undone before the code sees its failure.
  CHECK(digits() == 12);
}

TEST_CASE_METHOD(world, "an ask is undone if a reply of another type comes late", "[workflow]") {
  const auto delay = GENERATE(10s, 600s);
  node.add(
      durable<Announce>("slow")
          .on<Ask>([delay](turn<Announce>& t, Ask::Reader) {
            t.state().setKey(t.defer());
            t.remind<Fail>("due", delay);
          })
          .on<Fail>([](turn<Announce>& t, Fail::Reader) { t.reply<Remind>(t.state().getKey(), amount(1)); }));
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_return co_await w.ask<Ask, Balance>("slow/1", 1s).undo_by<Transfer>("seat/1", amount(1));
  });
  start();
  node.advance(1h);
  CHECK(digits() == 1);
}

TEST_CASE_METHOD(world, "a call follows its activity's retry policy, and its own deadline", "[workflow]") {
  const auto limit = GENERATE(1500ms, 60'000ms);
  add([limit](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto paid = co_await w.call<Deposit, Balance>("card", amount(-1)).within(limit);
    co_return amount(paid->getAmount());
  });
  start();
  node.advance(1h);
  CHECK(charges == (limit == 1500ms ? 2 : 3));
  CHECK(field("failure") == (limit == 1500ms ? "no reply from 'card' within 1500 ms" : "the bank is down"));
}

TEST_CASE_METHOD(world, "signals are kept in order, and one that loses an `any` stays for later",
                 "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.sleep(1s);
    std::int64_t seen = 0;
    for (;;) {
      const auto digit = w.signal<Remind>();
      const auto other = w.signal<Transfer>();
      const auto first = co_await w.any(digit, other, w.sleep(1min));
      if (first == 2) co_return amount(seen);
      seen = seen * 10 + (first == 0 ? digit.result()->getAmount() : other.result()->getAmount());
    }
  });
  start();
  node.send<Transfer>("run/1", amount(3));
  node.send<Remind>("run/1", amount(1));
  node.send<Remind>("run/1", amount(2));
  node.advance(30s);
  node.crash_and_restart();
  node.send<Remind>("run/1", amount(4));
  node.advance(59s);
  caller.expect_nothing();
  node.advance(2s);
  CHECK(result() == 3124);
}

TEST_CASE_METHOD(world, "a signal to a run that has not started is dead-lettered", "[workflow]") {
  add(every_step);
  node.send<Remind>("run/typo");
  node.advance(1s);
  CHECK(node.take("run.dead") != nullptr);
  CHECK_THROWS_WITH(shown("run/typo"), "there is no run 'run/typo'");
}

TEST_CASE_METHOD(world, "nested flows run side by side, and replay in the order in which they ran",
                 "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    std::vector<flow<Balance>> parts;
    for (const int n : {3, 1, 2}) parts.push_back(hold_twice(w, "seat/1", n * 10s));
    std::int64_t seen = 0;
    for (const auto& one : co_await w.all(parts)) seen = seen * 100 + one->getAmount();
    co_return amount(seen);
  });
  start();
  for (int n = 0; n < 7; ++n) node.crash_and_restart(5s), node.run();
  CHECK(result() == 33'13'23);
}

flow<int> count_down(workflow& w, int levels) {
  if (levels == 0) co_return 0;
  co_return 1 + co_await count_down(w, levels - 1);
}

flow<> give_up(workflow& w) {
  co_await w.sleep(1s);
  throw w.fail("too late");
}

TEST_CASE_METHOD(world, "a nested flow returns a plain value, or throws to its caller", "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const int levels = co_await count_down(w, static_cast<int>(in.getAmount()));
    try {
      co_await give_up(w);
    } catch (const workflow_failure&) {
      co_return amount(levels);
    }
    co_return amount(-1);
  });
  start(50);
  start(5000, "run/deep");
  node.advance(2s);
  CHECK(result() == 50);
  CHECK_THAT(stop_reason(), ContainsSubstring("nested more than 200 deep"));
}

TEST_CASE_METHOD(world, "the loser of an `any` is withdrawn, with the child that it waits for",
                 "[workflow]") {
  node.add(workflow_kind<Deposit, Balance>("child", child_code));
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto first = co_await w.any(w.child<Deposit, Balance>("child/1", amount(60)),
                                      hold_twice(w, "seat/1", 1h), w.sleep(5s));
    co_await w.sleep(2h);
    co_return amount(static_cast<std::int64_t>(first));
  });
  start();
  node.advance(3h);
  CHECK(result() == 2);
  CHECK(balance() == 1);
  CHECK(field("state", "child/1") == "cancelled");
  CHECK(digits("seat/child") == 7);
  CHECK(steps() == "child:withdrawn sleep:done ask:done sleep:withdrawn sleep:done");
}

TEST_CASE_METHOD(world, "`run` and `now` give the same values in a replay", "[workflow]") {
  int calls = 0;
  const auto begun = node.now();
  add([&](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto number = w.run("number", [&] { return 0.5 + ++calls; });
    const auto text = w.run("text", [&] { return std::string(static_cast<std::size_t>(++calls), 'x'); });
    const auto at = w.now();
    co_await w.sleep(1h);
    co_return amount(number == 1.5 && text == "xx" && at == begun && w.now() >= at + 3'600'000);
  });
  start();
  node.advance(2h);
  CHECK(result() == 1);
  CHECK(replays == 2);
  CHECK(calls == 2);
}

TEST_CASE_METHOD(world, "an awake run is not replayed, and its state stays small", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    for (int n = 0; n < 300; ++n) co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
    co_await w.sleep(1h);
    co_return co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
  });
  start();
  node.advance(30s);
  CHECK(balance() == 300);
  CHECK(replays == 1);
  CHECK(node.broker().context().actors->state_of("run/1").value()->state.size() < 2048);
  node.advance(10min);
  CHECK(node.broker().context().actors->find_awake("run/1") == nullptr);
  node.advance(1h);
  CHECK(result() == 301);
  CHECK(replays == 2);
  CHECK(shown().at("next") == 100);
}

TEST_CASE_METHOD(world, "continue_as_new empties the history, and keeps callers and signals", "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    w.report<Balance>(amount(in.getAmount()));
    const auto digit = co_await w.signal<Remind>();
    if (digit->getAmount() == 0) co_return amount(in.getAmount());
    co_return w.continue_as_new<Deposit>(amount(in.getAmount() * 10 + digit->getAmount()));
  });
  start(1);
  for (const int digit : {2, 3}) node.send<Remind>("run/1", amount(digit));
  node.advance(1s);
  CHECK(steps() == "signal:waiting");
  CHECK(node.ask<Ask, Balance>("run/1")->getAmount() == 123);
  node.send<Remind>("run/1");
  node.advance(1s);
  CHECK(result() == 123);
}

}  // namespace steps_test
