// The calls of workflows during an outage: back-off, cancellation and dead letters.
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "tests/broker/queues/armed_site.hpp"
#include "tests/durable/workflows/outage.hpp"

#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

namespace calls_test {

using namespace saga;

TEST_CASE_METHOD(outage, "calls that fail delay no other call", "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto* const what = in.getAmount() == 0 ? "bad" : "good";
    co_return co_await act(w, what);
  });
  down = {"bad"};
  for (int n = 2; n < 50; ++n) node.send<Deposit>("run/" + std::to_string(n));
  node.run();
  start();
  CHECK(done == "good");
}

TEST_CASE_METHOD(outage, "cancelled calls are not made, also after a restart", "[workflow]") {
  add(charge_and_ship);
  down = {"charge"};
  for (int n = 1; n <= 150; ++n) node.send<Deposit>("run/" + std::to_string(n));
  node.advance(10s);
  for (int n = 1; n <= 150; ++n) node.cancel_run("run/" + std::to_string(n));
  node.advance(10ms);
  CHECK(keys["refund"].size() == 150);
  if (GENERATE(false, true)) node.crash_and_restart();
  down = {};
  node.advance(1h);
  CHECK_THAT(done, !ContainsSubstring("charge"));
  CHECK(problems().empty());
  // The records of the cancellations leave with a call that is alone in its queue.
  node.send<Deposit>("run/last");
  node.advance(1s);
  CHECK(node.broker().context().store.read_entries({"/actors/act/1", "m", "m", 1})->empty());
}

TEST_CASE_METHOD(outage, "a cancelled call whose dead letter has no queue yet is not made after a crash",
                 "[workflow]") {
  add(charge_and_ship);
  refuses = {"charge"};
  node.send<Deposit>("run/1");
  node.run();
  node.cancel_run("run/1");
  node.run();
  refuses = {};
  node.crash_and_restart();
  node.advance(1min);
  CHECK(done == "refund");
}

TEST_CASE_METHOD(outage, "a cancelled call leaves the workers' queue, or is awaited up to the time limit",
                 "[workflow]") {
  node.add(activity<Transfer, Balance>("remote").by_workers().time_limit(5min));
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("act", job("refund"));
    co_return co_await w.call<Transfer, Balance>("remote");
  });
  start();
  REQUIRE(node.take("remote"));
  start(1, "run/2");
  node.cancel_run("run/1");
  node.cancel_run("run/2");
  node.advance(4min);
  node.crash_and_restart();
  CHECK_FALSE(node.take("remote"));
  CHECK(field("state", "run/2") == "cancelled");
  CHECK(field("problem", "run/2").empty());
  CHECK(field("state") == "compensating");
  CHECK(done == "refund");
  SECTION("the time passes") { node.advance(61s); }
  SECTION("an operator ends the wait") { node.skip_compensation("run/1"), node.run(); }
  CHECK(done == "refund refund");
  CHECK(field("problem") == "the outcome of step 2 (call 'remote' with Transfer for Balance) is unknown");
}

TEST_CASE_METHOD(outage, "a failure that a run was told of needs no attention", "[workflow]") {
  add(charge_only);
  refuses = {"charge"};
  start();
  CHECK(problems().empty());
  node.send<Transfer>("act/1", job("charge"));
  start(1, "run/2");
  CHECK(problems() == "dead_letters 1");
  node.crash_and_restart();
  node.advance(1s);
  CHECK(problems() == "dead_letters 1");
  CHECK(is_handled(*node.take("act.dead")));
  node.advance(1s);
  CHECK(problems() == "dead_letters 1");
  CHECK_FALSE(is_handled(*node.take("act.dead")));
  node.advance(1h);
  CHECK(problems().empty());
}

TEST_CASE_METHOD(outage, "an option drops only the dead letters that are handled", "[workflow]") {
  node.add(provider("quiet").drop_handled_failures());
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("quiet", job("refund"));
    co_return co_await w.call<Transfer, Balance>("quiet", job("charge"));
  });
  refuses = {"charge", "refund"};
  node.send<Transfer>("quiet/1", job("charge"));
  start();
  CHECK(node.take("quiet.dead"));
  CHECK_FALSE(node.take("quiet.dead"));
  CHECK(problems() == "compensation_failed 1");
}

flow<Balance> three_calls(workflow& w, Deposit::Reader) {
  for (const auto* const name : {"a", "b", "c"}) co_await act(w, name);
  co_return amount(3);
}

// The first run creates the activity's queue, which takes commits of its own.
struct second_run : outage {
  second_run() {
    add(three_calls);
    start(1, "run/0");
    REQUIRE(result() == 3);
    node.advance(5s);
    done.clear();
    keys.clear();
  }
  node_context& context() { return node.broker().context(); }
  // A test node writes the start of a run without waiting for its worker.
  unsigned commits_before_first_turn() { return context().actors->find_kind("run")->served ? 1 : 0; }
};

TEST_CASE_METHOD(second_run, "a run of three calls takes four commits, and leaves memory at its end",
                 "[workflow]") {
  const auto commits = context().counters.commits->value();
  node.send<Deposit>("run/1");
  node.run();
  CHECK(done == "a b c");
  CHECK(context().counters.commits->value() - commits == 4 + commits_before_first_turn());
  CHECK_FALSE(context().actors->find_awake("run/1"));
  CHECK(context().actors->state_of("run/1").value()->state.size() <= 1000);
  if (GENERATE(false, true)) node.crash_and_restart();
  node.advance(1h);
  CHECK(done == "a b c");
  CHECK(steps() == "call:done call:done call:done");
  CHECK_FALSE(context().actors->find_awake("act/1"));
}

TEST_CASE_METHOD(second_run, "a crash repeats only the call whose outcome was not committed", "[workflow]") {
  const auto commit = GENERATE(2U, 3U, 4U);
  const bool is_committed = GENERATE(false, true);
  node.fail_at(is_committed ? "commit.done" : "commit.begun", commit + commits_before_first_turn());
  node.send<Deposit>("run/1");
  node.run();
  REQUIRE(node.has_crashed());
  node.crash_and_restart();
  node.advance(1min);
  const std::vector<std::string> repeated{"a a b c", "a b b c", "a b c c"};
  CHECK(done == (is_committed ? "a b c" : repeated.at(commit - 2)));
  for (const auto& [call, its_keys] : keys) CHECK(its_keys.size() == 1);
  CHECK(field("state") == "completed");
}

TEST_CASE_METHOD(second_run, "a result that its run cannot take is stored, and its call is not repeated",
                 "[workflow]") {
  node.add(activity<Transfer, Balance>("trap", [this](activity_call&, Transfer::Reader, Balance::Builder) {
    if (++charges == 2) node.fail_next_turn("trapped/1", "not now", 2);
  }));
  add_child("trapped", [](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.call<Transfer, Balance>("trap");
    co_return co_await w.call<Transfer, Balance>("trap");
  });
  node.send<Deposit>("trapped/1");
  node.run();
  REQUIRE(charges == 2);
  if (GENERATE(false, true)) node.crash_and_restart();
  node.advance(1min);
  CHECK(charges == 2);
  CHECK(field("state", "trapped/1") == "completed");
}

TEST_CASE_METHOD(second_run, "a rebuilt activity or run repeats no call whose outcome is committed",
                 "[workflow][rebuild]") {
  const auto* const site =
      GENERATE("mailbox.arrived", "mailbox.dispatched", "mailbox.batch_sent", "mailbox.written");
  const auto on = GENERATE(2U, 3U);
  const armed_site armed{site, on};
  const auto sent = node.send<Deposit>("run/1");
  node.advance(1h);
  CAPTURE(site, on, done);
  REQUIRE(armed_site::has_thrown());
  if (!sent.confirmed()) start();
  // Only the call in progress may be repeated.
  CHECK(std::set<std::string>{"a b c", "a a b c", "a b b c", "a b c c"}.contains(done));
  for (const auto& [call, its_keys] : keys) CHECK(its_keys.size() == 1);
  CHECK(steps() == "call:done call:done call:done");
}

TEST_CASE("a cancellation that meets a call's result leads to one compensation", "[workflow]") {
  world all{GENERATE(range(1U, 13U))};
  unsigned calls = 0;
  all.node.add(activity<Transfer, Balance>("trap", [&](activity_call&, Transfer::Reader, Balance::Builder) {
    if (++calls == 2) all.node.cancel_run("run/1");
  }));
  all.add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("seat/1", amount(7));
    for (int n = 0; n < 2; ++n) co_await w.call<Transfer, Balance>("trap");
    co_await w.signal<Remind>();
    co_return amount(0);
  });
  all.start();
  all.node.crash_and_restart();
  all.node.advance(1h);
  CHECK(calls == 2);
  CHECK(all.digits() == 7);
  CHECK(all.field("state") == "cancelled");
  CHECK(all.node.broker().problems().empty());
}

}  // namespace calls_test
