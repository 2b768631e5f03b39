// These tests cover unread signals, the names of erased runs, and failures without a listener.
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/stored_actors.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "tests/durable/workflows/outage.hpp"

#include <catch2/generators/catch_generators.hpp>

namespace ended_runs_test {

using namespace saga;

flow<Balance> sleep_and_charge(workflow& w, Deposit::Reader) {
  co_await w.sleep(1min);
  co_return co_await act(w, "charge");
}

flow<Balance> approve_and_ship(workflow& w, Deposit::Reader) {
  w.on_failure<Transfer>("act", job("refund"));
  const auto approval = co_await w.signal<Remind>();
  if (const auto shipped = co_await act(w, "ship"); !shipped) co_return shipped;
  co_return amount(approval->getAmount());
}

// Its workflows have the default policy.
struct ended_runs : outage {
  std::string& defect() { return node.broker().context().faults.in_workflows; }
  std::size_t take_letters() {
    node.advance(1min);
    std::size_t count = 0;
    if (problems().find("dead_letters") == std::string::npos) return count;
    while (node.take("run.dead") != nullptr) ++count;
    return count;
  }
  void forget(const char* run) {
    stored_actors_of(node.broker().context()).order(run, order_text::verb::forget, nullptr);
    node.advance(1s);
  }
  std::size_t name_count(const char* kind = "run") {
    const auto& context = node.broker().context();
    return kept_names{context, *kinds_of(context).find_kind(kind), group_id{}}.page("", 100).size();
  }
  // Returns the reason if the start is refused.
  std::string try_start(std::int64_t input, const run_call_options& options = {}) {
    const auto started = node.start_run<Deposit>("run/1", amount(input), options);
    node.advance(1h);
    return started ? "" : started.error().text;
  }
};

TEST_CASE_METHOD(ended_runs, "the signals that an ended run has not read become dead letters",
                 "[ended_runs]") {
  const std::string end = GENERATE("completed", "cancelled", "terminated", "forgotten");
  const bool drops = GENERATE(false, true);
  const std::size_t count = end == "completed" ? 130 : 2;
  add_child("run", sleep_and_charge);
  if (drops) defect() = "end_drops_signals";
  start();
  for (std::size_t n = 0; n < count; ++n) node.send<Remind>("run/1");
  node.run();
  if (end == "cancelled") node.cancel_run("run/1");
  if (end == "terminated") node.terminate_run("run/1");
  if (end == "forgotten") forget("run/1");
  node.advance(2min);
  CHECK(take_letters() == (drops ? 0 : count));
  node.send<Remind>("run/1");
  CHECK(take_letters() == 1);
}

TEST_CASE_METHOD(ended_runs, "a failed run keeps its signals until it is erased or replaced",
                 "[ended_runs]") {
  add_child("run", sleep_and_charge);
  refuses = {"charge"};
  start();
  node.send<Remind>("run/1");
  node.advance(1h);
  node.send<Remind>("run/1");
  REQUIRE(take_letters() == 0);
  if (GENERATE(false, true)) {
    REQUIRE(try_start(1, {.reuse = id_reuse::start_new}).empty());
  } else {
    node.advance(8 * 24h);
  }
  CHECK(take_letters() == 2);
}

TEST_CASE_METHOD(ended_runs, "a run reads an unread signal that is sent back", "[ended_runs]") {
  add_child("run", approve_and_ship);
  start();
  for (const int value : {1, 7}) node.send<Remind>("run/1", amount(value));
  node.advance(1min);
  CHECK(result() == 1);
  const auto letter = node.take("run.dead");
  REQUIRE(letter != nullptr);
  CHECK(last_queue_of(*letter) == "run/1");
  CHECK_THAT(std::string{text_in_table(headers_of(letter->properties()), "x-last-death-text")},
             ContainsSubstring("before it read"));
  REQUIRE(try_start(1, {.reuse = id_reuse::start_new}).empty());
  publish_batch batch;
  batch.messages.push_back({make_returned_letter(*letter, "run/1")});
  node.broker().context().actors->find("run/1")->post(std::move(batch));
  node.advance(1min);
  CHECK(node.ask<Deposit, Balance>("run/1", amount(1))->getAmount() == 7);
}

TEST_CASE_METHOD(ended_runs, "a retry after compensations gets the approval again", "[ended_runs]") {
  const bool drops = GENERATE(false, true);
  add_child("run", approve_and_ship);
  if (drops) defect() = "retry_drops_signals";
  refuses = {"ship"};
  start();
  node.send<Remind>("run/1", amount(7));
  node.advance(1h);
  repair_and_retry();
  CHECK(field("state") == (drops ? "running" : "completed"));
  CHECK(done == (drops ? "refund" : "refund ship"));
}

TEST_CASE_METHOD(ended_runs, "a retry does not double the signals that a parent or a child sends again",
                 "[ended_runs]") {
  add_child("part", [](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.signal<Remind>();
    w.send<Remind>("run/1");
    co_return amount(0);
  });
  add_child("run", [](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("act", job("refund"));
    const auto part = w.child<Deposit, Balance>("part/1");
    co_await w.race(part, w.sleep(1s));  // This starts the child.
    w.send<Remind>("part/1");
    if (const auto ended = co_await part; !ended) co_return ended;
    co_await w.signal<Remind>();
    co_return co_await act(w, "ship");
  });
  refuses = {"ship"};
  start();
  node.advance(1h);
  repair_and_retry();
  CHECK(done == "refund ship");
  CHECK(problems().empty());
}

TEST_CASE_METHOD(ended_runs, "a name stays taken when its workflow gets a shard key", "[ended_runs]") {
  add_child("run", charge_only);
  start(1, "run/a.1");
  node.advance(8 * 24h);
  actor_kind sharded;
  sharded.name = "run";
  sharded.shards.key = before_first('.');
  const auto& context = node.broker().context();
  const kept_names kept{context, sharded, group_id{}};
  CHECK(kept.contains("run/a.1", context.clock.date()));
  CHECK_FALSE(kept.contains("run/a.2", context.clock.date()));
}

TEST_CASE_METHOD(ended_runs, "the name of an ended run is refused for 400 days", "[ended_runs]") {
  add_child("run", sleep_and_charge);
  REQUIRE(try_start(1).empty());
  CHECK_THAT(try_start(2), ContainsSubstring("another input"));
  node.advance(8 * 24h);
  if (GENERATE(false, true)) node.crash_and_restart();
  CHECK(node.broker().context().store.actor_paths("/actors/run/", "", 1).value().empty());
  CHECK(name_count() == 1);
  CHECK_THAT(try_start(1), ContainsSubstring("its history is erased"));
  CHECK_FALSE(node.signal_with_start<Deposit, Remind>("run/1").has_value());
  node.advance(391 * 24h);
  CHECK_THAT(try_start(1, {.reuse = id_reuse::join}), ContainsSubstring("its history is erased"));
  CHECK(done == "charge");
  node.advance(2 * 24h);
  CHECK(name_count() == 0);
  CHECK(try_start(1).empty());
  CHECK(done == "charge charge");
}

TEST_CASE_METHOD(ended_runs, "a name is free if the workflow, the start or an operator says so",
                 "[ended_runs]") {
  const std::string why = GENERATE("retention", "reuse", "start", "forget", "defect");
  node.add(workflow_kind<Deposit, Balance>("run", sleep_and_charge)
               .retention(why == "retention" ? 24h : 7 * 24h)
               .reuse(why == "reuse" ? id_reuse::start_new : id_reuse::refuse));
  if (why == "defect") defect() = "name_not_remembered";
  REQUIRE(try_start(1).empty());
  node.advance(8 * 24h);
  if (why == "forget") forget("run/1");
  CHECK(name_count() == (why == "start" ? 1U : 0U));
  CHECK(try_start(1, {.reuse = why == "start" ? id_reuse::start_new : id_reuse::refuse}).empty());
  CHECK(done == "charge charge");
}

TEST_CASE_METHOD(ended_runs, "only a child with an id of its own leaves its name behind", "[ended_runs]") {
  add_child("part", charge_only);
  add_child("run", [](workflow& w, Deposit::Reader) -> flow<Balance> {
    if (const auto first = co_await w.child<Deposit, Balance>("part/"); !first) co_return first;
    co_return co_await w.child<Deposit, Balance>("part/1");
  });
  start();
  node.advance(8 * 24h);
  CHECK(done == "charge charge");
  CHECK(name_count("part") == 1);
}

TEST_CASE_METHOD(ended_runs, "a failure is a problem until somebody has asked for it", "[ended_runs]") {
  add_child("run", [](workflow& w, Deposit::Reader) -> flow<Balance> { co_return w.fail("sold out"); });
  node.add(durable<Account>("shop").on<Ask>(
      [](turn<Account>& t, Ask::Reader) { t.send<Deposit>("run/1", amount(1)); }));
  start(1, "run/heard");
  CHECK(problems().empty());
  if (GENERATE(false, true)) {
    node.send<Ask>("shop/1");
  } else {
    REQUIRE(try_start(1).empty());
  }
  node.advance(1min);
  node.crash_and_restart();
  node.run();
  REQUIRE(problems() == "run_failed 1");
  CHECK_THAT(node.broker().problems().at(0).reason, ContainsSubstring("sold out"));
  CHECK_THROWS_WITH((node.ask<Deposit, Balance>("run/1", amount(1))), ContainsSubstring("sold out"));
  CHECK(problems().empty());
  repair_and_retry();
  CHECK(problems() == "run_failed 1");
}

}  // namespace ended_runs_test
