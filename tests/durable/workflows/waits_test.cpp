// Steps that are awaited more than once, races, long timeouts, and signals that nobody reads.
#include "tests/durable/workflows/outage.hpp"

#include <catch2/generators/catch_generators.hpp>

namespace waits_test {

using namespace saga;

TEST_CASE_METHOD(outage, "a sleep that is awaited again keeps its deadline", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto closing = w.sleep(1h);
    int bids = 0;
    for (; co_await w.any(closing, w.signal<Remind>()) == 1; ++bids) co_await w.sleep(25min);
    co_return amount(bids);
  });
  start();
  const int count = GENERATE(2, 5);
  for (int n = 0; n < count; ++n) node.send<Remind>("run/1");
  node.advance(59min);
  caller.expect_nothing();
  // All bids were in time, so they count even if the code reads them after the deadline.
  node.advance(count == 2 ? 61s : 67min);
  CHECK(result() == count);
}

TEST_CASE_METHOD(outage, "a signal that has lost waits again", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto stop = w.signal<Remind>();
    int hours = 0;
    while (co_await w.any(stop, w.sleep(1h)) == 1) ++hours;
    co_return amount(hours + stop.result()->getAmount());
  });
  start();
  node.advance(210min);
  node.send<Remind>("run/1", amount(10));
  node.run();
  CHECK(result() == 13);
}

TEST_CASE_METHOD(outage, "an `any` does not withdraw a step that another branch awaits", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto closing = w.sleep(1h);
    co_await w.all(w.any(closing, w.sleep(1s)), w.any(closing, w.signal<Remind>()));
    co_return amount(1);
  });
  start();
  node.advance(59min);
  caller.expect_nothing();
  node.advance(2min);
  CHECK(result() == 1);
}

TEST_CASE_METHOD(outage, "a call that has lost can be awaited after `race`, but not after `any`",
                 "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto paid = act(w, "charge");
    const auto first = in.getAmount() == 0 ? w.any(paid, w.sleep(1s)) : w.race(paid, w.sleep(1s));
    co_await first;
    if (in.getAmount() == 2) co_return amount(0);
    co_return co_await paid;
  });
  down = {"charge"};
  const int way = GENERATE(0, 1, 2);
  start(way);
  node.advance(5min);
  if (way == 0) CHECK_THAT(stop_reason(), ContainsSubstring("which an `any` has withdrawn"));
  down = {};
  node.advance(1h);
  CHECK(field("state") == (way == 0 ? "stopped" : "completed"));
  CHECK(done == (way == 1 ? "charge" : ""));
}

TEST_CASE_METHOD(outage, "the longest durations do not end at once", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.any(w.signal<Remind>().within(std::chrono::hours::max()), w.sleep(std::chrono::seconds::max()),
                   w.ask<Ask, Balance>("seat/1", std::chrono::days::max()),
                   act(w, "charge").within(std::chrono::milliseconds::max()));
    co_return amount(0);
  });
  down = {"charge"};
  start();
  node.advance(5min);
  CHECK(steps() == "signal:waiting sleep:waiting ask:waiting call:waiting");
  CHECK(keys.contains("charge"));
}

TEST_CASE_METHOD(outage, "unread signals stay with a failed run, and a retry reads them", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    if (const auto paid = co_await act(w, "charge"); !paid) co_return paid;
    const auto first = co_await w.signal<Remind>();
    co_return amount(first->getAmount());
  });
  down = {"charge"};
  start();
  node.send<Remind>("run/1", amount(7));
  node.advance(1h);
  node.send<Remind>("run/1", amount(8));
  CHECK(shown().at("unread_signals").as_array().size() == 2);
  repair_and_retry();
  CHECK(node.ask<Deposit, Balance>("run/1")->getAmount() == 7);
  CHECK(shown().at("unread_signals").as_array().empty());
  CHECK(node.take("run.dead") != nullptr);
}

TEST_CASE_METHOD(outage, "thousands of waiting signals are read in order", "[workflow]") {
  static constexpr int count = 4000;
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.sleep(1s);
    int in_order = 0;
    for (int n = 0; n < count; ++n) {
      const auto next = co_await w.signal<Remind>();
      if (next->getAmount() == n) ++in_order;
    }
    co_return amount(in_order);
  });
  start();
  for (int n = 0; n < count; ++n) node.send<Remind>("run/1", amount(n));
  node.advance(2s);
  CHECK(result() == count);
}

}  // namespace waits_test
