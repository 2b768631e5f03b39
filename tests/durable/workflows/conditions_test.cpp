// Signal handlers, conditions, delays, codes of errors and hooks in C++. tests/scenarios/ has the rules that all languages share.
#include "posthorn/service.hpp"
#include "tests/durable/workflows/saga.hpp"

namespace conditions_test {

using namespace saga;

TEST_CASE_METHOD(world, "one token releases one of two conditions", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    int tokens = 0;
    const auto guard = w.on_signal<Announce>([&](Announce::Reader) { ++tokens; });
    const auto take = [&](std::int64_t digit) -> flow<> {
      co_await w.condition([&] { return tokens > 0; });
      --tokens;
      w.send<Transfer>("seat/1", amount(digit));
    };
    const auto first = take(1), second = take(2);
    co_await w.all(first, second);
    co_return amount(tokens);
  });
  start();
  node.send<Announce>("run/1");
  node.advance(1s);
  node.crash_and_restart();
  node.run();
  CHECK(digits() == 1);
  node.send<Announce>("run/1");
  node.advance(1s);
  CHECK(result() == 0);
  CHECK(digits() == 12);
}

TEST_CASE_METHOD(world, "one free seat goes to one of three branches", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    int free = 1;
    const auto take = [&](std::int64_t digit) -> flow<> {
      if (!co_await w.condition([&] { return free > 0; }).within(1s)) co_return;
      --free;
      w.send<Transfer>("seat/1", amount(digit));
    };
    const auto first = take(1), second = take(2), third = take(3);
    co_await w.all(first, second, third);
    co_return amount(free);
  });
  start();
  node.crash_and_restart();
  node.advance(2s);
  CHECK(field("state") == "completed");
  CHECK(digits() == 1);
}

TEST_CASE_METHOD(world, "a failure in a signal handler fails the run, and a bug stops it", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    w.on_failure<Transfer>("seat/1", amount(7));
    const auto guard = w.on_signal<Transfer>([&](Transfer::Reader m) {
      if (m.getAmount() == 0) throw std::logic_error{"a bug"};
      throw w.fail("withdrawn", error_info{"by_user"});
    });
    co_await w.sleep(1h);
    co_return amount(0);
  });
  start();
  node.send<Transfer>("run/1", amount(1));
  start(1, "run/2");
  node.send<Transfer>("run/2", amount(0));
  node.advance(1s);
  CHECK(field("failure") == "error-code=by_user | withdrawn");
  CHECK(digits() == 7);
  CHECK_THAT(stop_reason(), ContainsSubstring("'run/2'") && ContainsSubstring("a bug"));
}

TEST_CASE_METHOD(world, "a run stops at a second reader of a signal, and at a step in a predicate",
                 "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto guard = w.on_signal<Announce>([](Announce::Reader) {});
    if (in.getAmount() == 1) co_await w.signal<Announce>();
    if (in.getAmount() == 2) (void)w.on_signal<Announce>([](Announce::Reader) {});
    co_await w.condition([&] { return w.run("value", [] { return 0; }) != 0; });
    co_return amount(0);
  });
  for (const auto& [input, text] :
       {std::pair{1, "which has a handler"}, {2, "already waits"}, {3, "predicate"}}) {
    const auto name = "run/" + std::to_string(input);
    start(input, name.c_str());
    CHECK_THAT(field("problem", name.c_str()), ContainsSubstring(text));
  }
}

TEST_CASE_METHOD(world, "clean-up code has handlers of its own, and the others end", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    int seen = 0;
    const auto guard = w.on_signal<Announce>([&](Announce::Reader) { seen += 1; });
    const auto cleanup = w.on_cancel([&]() -> flow<> {
      const auto own = w.on_signal<Announce>([&](Announce::Reader) { seen += 5; });
      co_await w.condition([&] { return seen > 1; });
      w.send<Transfer>("seat/1", amount(seen));
    });
    co_await w.condition([&] { return seen > 1; });
    co_return amount(0);
  });
  start();
  node.send<Announce>("run/1");
  node.cancel_run("run/1");
  node.advance(1s);
  node.send<Announce>("run/1");
  node.advance(1s);
  CHECK(field("state") == "cancelled");
  CHECK(digits() == 6);
}

TEST_CASE_METHOD(world, "the refused start of a detached child is a dead letter", "[workflow]") {
  add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (in.getAmount() == 1) w.detach(w.child<Deposit, Balance>("run/2", amount(3)).reuse(id_reuse::refuse));
    co_return amount(0);
  });
  start(2, "run/2");
  start(1);
  node.advance(1s);
  CHECK(field("state") == "completed");
  CHECK(node.take("run.dead") != nullptr);
}

TEST_CASE("the first delayed message uses up no attempt, also in the turn of a timer", "[durable]") {
  test_node node;
  node.add(
      seats(),
      durable<Account>("later")
          .on<Remind>([](turn<Account>& t, Remind::Reader) { t.after<Transfer>("once", 1s, amount(4)); })
          .on<Transfer>([](turn<Account>& t, Transfer::Reader m) { t.send_after<Transfer>("seat/1", 1h, m); })
          .delivery_limit(0));
  SECTION("a message") { node.send<Transfer>("later/1", amount(4)); }
  SECTION("a timer") { node.send<Remind>("later/1"); }
  node.advance(59min);
  CHECK(node.state<Account>("seat/1")->getTransfers() == 0);
  node.advance(2min);
  CHECK(node.state<Account>("seat/1")->getTransfers() == 4);
}

TEST_CASE("an actor in strict order and an activity wait for the delay of a failure", "[durable]") {
  test_node node;
  std::string attempts;
  const auto fail_once = [&attempts](std::uint32_t failed, std::int64_t digit) {
    attempts += std::to_string(digit);
    if (failed == 0 && digit == 1) throw retryable_failure{"busy"}.after(1h);
  };
  node.add(
      durable<Account>("line")
          .on<Transfer>([&](turn<Account>& t, Transfer::Reader m) { fail_once(t.attempts(), m.getAmount()); })
          .strict_order(),
      activity<Deposit, Balance>("card", [&](activity_call& call, Deposit::Reader m, Balance::Builder) {
        fail_once(call.attempts(), m.getAmount());
      }));
  std::string expected = "11";
  SECTION("an actor") {
    node.send<Transfer>("line/1", amount(1));
    node.send<Transfer>("line/1", amount(2));
    expected += '2';
  }
  SECTION("an activity") { node.send<Deposit>("card/1", amount(1)); }
  node.advance(59min);
  CHECK(attempts == "1");
  node.advance(2min);
  CHECK(attempts == expected);
}

TEST_CASE("invalid codes and data are left out, and the text says so", "[durable]") {
  for (const auto& info : {error_info{"a b"}, {""}, {"a", "{"}, {"a", '"' + std::string(2047, 'x') + '"'}}) {
    const auto parts = read_reason(permanent_failure{"no", info}.what());
    CHECK(!parts.info);
    CHECK_THAT(parts.text, ContainsSubstring("no (its code and data are left out"));
  }
  CHECK(write_reason("no", error_info{"a", "{ \"b c\" :\n[1.10, \"\\\" \"] }"}) ==
        R"(error-code=a data={"b c":[1.10,"\" "]} | no)");
}

TEST_CASE("hooks surround queries, activities and workflows, and a failing end changes nothing",
          "[durable]") {
  test_node node;
  std::string seen;
  unsigned calls = 0;
  const auto outer = [&seen](hook_info& info) -> hook_end {
    seen += ' ' + info.name + (info.is_replay ? "*" : "");
    return [&seen](std::string_view failure) { seen += failure.empty() ? "." : "!"; };
  };
  const auto inner = [](hook_info& info) -> hook_end {
    if (info.type != hook_type::activity) return nullptr;
    if (info.attempts == 0) throw std::runtime_error{"not ready"};
    return [](std::string_view) { throw std::runtime_error{"too late"}; };
  };
  const auto code = [](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto paid = co_await w.call<Deposit, Balance>("card");
    co_await w.sleep(1h);
    co_return w.fail(paid ? "enough" : paid.reason());
  };
  node.add(service("shop").hook(outer).hook(inner).with(
      durable<Account>("account").query<Ask, Balance>([](auto, auto, auto) {}),
      activity<Deposit, Balance>("card",
                                 [&calls](activity_call&, Deposit::Reader, Balance::Builder) { ++calls; }),
      workflow_kind<Deposit, Balance>("run", code)));
  (void)node.ask<Ask, Balance>("account/1");
  node.send<Deposit>("run/1");
  node.advance(30s);
  node.restart();
  node.advance(2h);
  CHECK(seen == " Ask. run. card! card. run. run*. run*. run!");
  CHECK(calls == 1);
}

}  // namespace conditions_test
