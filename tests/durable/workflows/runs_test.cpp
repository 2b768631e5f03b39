// The life of a workflow's run: its start, compensations, cancellation, retry, changed code and retention.
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "tests/durable/workflows/saga.hpp"

namespace runs_test {

using namespace saga;
using names = std::vector<std::string>;

flow<Balance> book(workflow& w, Deposit::Reader in) {
  co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
  co_await w.sleep(1h);
  co_return co_await w.call<Deposit, Balance>("card", amount(in.getAmount()));
}

flow<Balance> book_with_undo(workflow& w, Deposit::Reader in) {
  w.on_failure<Transfer>("seat/1", amount(1));
  w.on_failure<Fail>("seat/1");
  w.on_failure<Deposit>("card", amount(5));
  w.on_failure<Transfer>("seat/1", [](auto slow) { slow.setTo("slow"), slow.setAmount(2); });
  co_return co_await book(w, in);
}

TEST_CASE_METHOD(world, "each start of a name gets the result of its one run, until that is erased",
                 "[workflow]") {
  add(book);
  start(7);
  auto second = node.probe("probe/2");
  second.send<Deposit>("run/1", amount(8));
  node.advance(2h);
  CHECK(result() == 7);
  CHECK(second.expect<Balance>()->getAmount() == 7);
  CHECK(node.ask<Deposit, Balance>("run/1", amount(9))->getAmount() == 7);
  CHECK(balance() == 1);
  CHECK(node.find("run").where("state", "completed").page(10).value() == names{"run/1"});
  node.advance(7 * 24h);
  CHECK(node.broker().context().actors->names("run/", "", 10)->empty());
  CHECK_THROWS_WITH((node.ask<Deposit, Balance>("run/1", amount(9))),
                    ContainsSubstring("its history is erased"));
  CHECK(node.start_run<Deposit>("run/1", amount(9), {.reuse = id_reuse::start_new}).value());
  start(9);
  node.advance(2h);
  CHECK(result() == 9);
}

TEST_CASE_METHOD(world, "compensations run in reverse order, each after the one before", "[workflow]") {
  add(book_with_undo);
  start(500);
  node.advance(2h);
  CHECK(digits() == 21);
  CHECK(charges == 2);
  CHECK_THAT(steps(), ContainsSubstring(
                          "call:failed compensate:done compensate:done compensate:failed compensate:done"));
  CHECK(caller.count() == 1);
  CHECK_THROWS_WITH((node.ask<Deposit, Balance>("run/1")), ContainsSubstring("card declined"));
  CHECK(node.find("run").where("state", "failed").page(10).value() == names{"run/1"});
}

TEST_CASE_METHOD(world, "a cancelled run is compensated once, and goes no further", "[workflow]") {
  add(book_with_undo);
  start();
  node.cancel_run("run/1");
  node.cancel_run("run/1");
  node.cancel_run("run/typo");
  node.advance(3h);
  node.skip_compensation("run/1");
  node.run();
  CHECK(field("state") == "cancelled");
  CHECK_THAT(steps(), ContainsSubstring("sleep:withdrawn compensate:done"));
  CHECK(digits() == 21);
  CHECK(charges == 1);
  CHECK(caller.count() == 1);
  CHECK(node.broker().context().actors->names("run/", "", 10).value() == names{"run/1"});
}

TEST_CASE_METHOD(world, "a retry goes on from the failed step", "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
    const auto [paid, beside] = co_await w.all(w.call<Deposit, Balance>("card", amount(in.getAmount())),
                                               w.child<Deposit, Balance>("child/1", amount(1)));
    co_return amount(paid->getAmount() + beside->getAmount());
  });
  node.add(workflow_kind<Deposit, Balance>("child", book).retention(1s));
  start(500);
  node.advance(2h);
  REQUIRE(field("state") == "failed");
  card_limit = 1000;
  node.retry_run("run/1");
  node.advance(1s);
  CHECK(node.ask<Deposit, Balance>("run/1")->getAmount() == 501);
  CHECK(balance() == 2);
  CHECK(shown().at("retries") == 1);
  node.retry_run("run/1");
  node.advance(1s);
  CHECK(shown().at("retries") == 1);
}

TEST_CASE_METHOD(world, "a retry after compensations starts from the beginning", "[workflow]") {
  add(book_with_undo);
  start(500);
  node.advance(2h);
  node.skip_compensation("run/1");
  card_limit = 1000;
  node.retry_run("run/1");
  node.advance(2h);
  CHECK(field("state") == "completed");
  CHECK(balance() == 2);
  CHECK(digits() == 21);
}

flow<Balance> book_and_mail(workflow& w, Deposit::Reader in, bool has_version) {
  if (!has_version || w.version("mail", 1) >= 1) w.send<Transfer>("seat/mail", amount(1));
  co_return co_await book(w, in);
}

TEST_CASE_METHOD(world, "changed code stops a run, and code that fits lets it go on", "[workflow]") {
  add(book);
  start(7);
  deploy([](workflow& w, Deposit::Reader in) { return book_and_mail(w, in, false); });
  node.advance(48h);
  CHECK(stop_reason() ==
        "the run 'run/1' has stopped: its history has ask 'seat/1' with Deposit for Balance as step 1, where "
        "the code has "
        "send 'seat/mail' with Transfer");
  CHECK(field("state") == "stopped");
  CHECK(charges + digits("seat/mail") + caller.count() == 0);

  deploy([](workflow& w, Deposit::Reader in) { return book_and_mail(w, in, true); });
  node.advance(1s);
  CHECK(result() == 7);
  CHECK(digits("seat/mail") == 0);
  CHECK(stop_reason().empty());
  start(8, "run/2");
  node.advance(2h);
  CHECK(result() == 8);
  CHECK(digits("seat/mail") == 1);
}

TEST_CASE_METHOD(world, "code that ends early, or catches the mismatch, stops the run all the same",
                 "[workflow]") {
  add(book);
  start();
  SECTION("early") {
    deploy([](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_return co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
    });
    node.advance(2h);
    CHECK_THAT(stop_reason(), ContainsSubstring("its history has sleep as step 2, where the code ends"));
  }
  SECTION("caught") {
    deploy([](workflow& w, Deposit::Reader in) -> flow<Balance> {
      try {
        w.send<Transfer>("seat/mail");
      } catch (...) {
      }
      co_return co_await book(w, in);
    });
    node.advance(2h);
    CHECK_THAT(stop_reason(), ContainsSubstring("where the code has send"));
  }
  CHECK(charges + caller.count() == 0);
}

TEST_CASE_METHOD(world, "a stopped run can be cancelled, or retried", "[workflow]") {
  bool throws = true;
  add([&](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("seat/1", amount(4));
    co_await w.sleep(1s);
    if (throws) throw std::runtime_error{"a bug"};
    co_return amount(3);
  });
  start();
  node.advance(1h);
  CHECK_THAT(stop_reason(), ContainsSubstring("threw an exception after step 2: a bug"));
  SECTION("cancelled") {
    node.cancel_run("run/1");
    node.advance(1s);
    CHECK(field("state") == "cancelled");
    CHECK(digits() == 4);
  }
  SECTION("retried") {
    throws = false;
    node.retry_run("run/1");
    node.advance(1s);
    CHECK(result() == 3);
  }
  CHECK(stop_reason().empty());
}

TEST_CASE_METHOD(world, "a step to a missing receiver is a listed problem until the receiver exists",
                 "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.ask<Deposit, Balance>("seat/1", 1h, amount(1));
    w.send<Deposit>("mail");
    co_return amount(1);
  });
  start();
  node.advance(24h);
  REQUIRE(node.broker().problems().size() == 1);
  CHECK_THAT(node.broker().problems().front().reason, ContainsSubstring("nothing has the name 'mail'"));
  node.declare_queue("mail");
  node.advance(1h);
  CHECK(result() == 1);
  CHECK(balance() == 1);
}

}  // namespace runs_test
