// After a loss of data, runs, calls and limits check their waits. The tests erase one side of a wait by hand.
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "posthorn/call_limits.hpp"
#include "tests/durable/workflows/outage.hpp"

#include <catch2/generators/catch_generators.hpp>

namespace lost_waits_test {

using namespace saga;

struct lossy : outage {
  void post(const char* actor, queue_message message) {
    node.broker().context().actors->find(actor)->post(std::move(message));
    node.run();
  }
  void lose_state(const char* actor) {
    auto& defect = node.broker().context().faults.in_workflows;
    defect = "forget_silently";
    post(actor, order_actor{std::make_shared<actor_command>(order_text::verb::forget, nullptr)});
    defect.clear();
  }
  void lose_messages(const char* actor) { post(actor, purge_queue{}); }
  void recover(bool is_torn = true) {
    node.broker().administrate(note_data_loss{is_torn}, [](const auto& how) { CHECK(how.has_value()); });
    node.advance(10s);
  }
  void add_call_of(const char* name) {
    add([name](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_return co_await w.call<Transfer, Balance>(name, job("a"));
    });
  }
  static flow<Balance> parent(workflow& w, Deposit::Reader) {
    co_return co_await w.child<Deposit, Balance>("child/1", amount(1)).reuse(id_reuse::start_new);
  }
  void start_parent() {
    node.add(workflow_kind<Deposit, Balance>("child", [](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_await w.sleep(1h);
      co_return co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
    }));
    add(parent);
    start();
  }

  call_limits limits{node};
};

TEST_CASE_METHOD(lossy, "a child runs once, whether its start, its result or nothing was lost",
                 "[lost_waits]") {
  start_parent();
  SECTION("nothing") {}
  SECTION("its start") { lose_state("child/1"); }
  SECTION("its result") {
    deploy([](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_await w.sleep(1s);
      co_return amount(0);
    });
    node.advance(2h);
    lose_messages("run/1");
    deploy(parent);
  }
  REQUIRE(field("state") == "running");
  recover();
  node.advance(2h);
  CHECK(field("state") == "completed");
  CHECK(balance() == 1);
  CHECK(problems().empty());
}

TEST_CASE_METHOD(lossy, "a child that may have ended and been forgotten waits for an operator",
                 "[lost_waits]") {
  start_parent();
  lose_state("child/1");
  node.crash_and_restart(8 * 24h);
  recover(/*is_torn=*/false);
  CHECK(problems().empty());
  recover();
  node.crash_and_restart();
  CHECK(problems() == "reply_lost 1");
  SECTION("who retries the run") {
    repair_and_retry();
    node.advance(2h);
    CHECK(field("state") == "completed");
  }
  SECTION("who cancels it") {
    node.cancel_run("run/1");
    node.advance(2h);
    CHECK(field("state") == "cancelled");
  }
  CHECK(problems().empty());
}

TEST_CASE_METHOD(lossy, "a call is repeated with its key only if it was lost", "[lost_waits]") {
  add_call_of("act");
  down = {"a"};
  start();
  if (GENERATE(false, true)) lose_messages("act/1");
  recover();
  recover();
  down.clear();
  node.advance(1h);
  CHECK(done == "a");
  CHECK(keys["a"].size() == 1);
  CHECK(field("state") == "completed");
}

TEST_CASE_METHOD(lossy, "a call asks for its permit again only if the limit has lost it", "[lost_waits]") {
  add_call_of("act");
  REQUIRE(limits.pause("act").has_value());
  start();
  if (GENERATE(false, true)) lose_state("posthorn.limit/act");
  recover();
  REQUIRE(limits.resume("act").has_value());
  node.advance(1h);
  CHECK(done == "a");
  CHECK(field("state") == "completed");
}

TEST_CASE_METHOD(lossy, "the queue of an activity's workers has each open call once", "[lost_waits]") {
  node.add(activity<Transfer, Balance>("remote").by_workers());
  add_call_of("remote");
  start();
  if (GENERATE(false, true)) REQUIRE(node.take("remote"));
  recover(/*is_torn=*/false);
  CHECK(node.take("remote"));
  CHECK_FALSE(node.take("remote"));
}

TEST_CASE_METHOD(lossy, "a limit takes back the lasting permit of a lost call", "[lost_waits]") {
  node.add(activity<Transfer, Balance>("remote").by_workers());
  REQUIRE(limits.set("remote", {.at_once = 1}).has_value());
  node.send<Transfer>("remote/1", job("a"));
  node.send<Transfer>("remote/1", job("b"));
  node.advance(1s);
  recover();
  CHECK(limits.get("remote").value().running == 1);
  lose_state("remote/1");
  recover();
  CHECK(limits.get("remote").value().running == 0);
  CHECK(limits.get("remote").value().waiting == 0);
}

}  // namespace lost_waits_test
