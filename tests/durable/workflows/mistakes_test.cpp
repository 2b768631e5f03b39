// Mistakes in C++ workflows stop a run. Each case runs in the node and in a worker.
#include "broker/broker.hpp"
#include "durable/workers/protocol/item.hpp"
#include "durable/workflows/value_digest.hpp"
#include "durable/workflows/value_layout.hpp"
#include "posthorn/deploy_check.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <boost/json/serialize.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <optional>
#include <set>

namespace mistakes_test {

using namespace saga;

struct placement : simulated_worker::mode {
  placement() {
    serves = [this](const actor_kind& kind) { return is_in_worker && kind.is_workflow; };
  }

  const bool is_in_worker = GENERATE(false, true);
};

struct shop : placement, world {
  auto kind_of(const workflow_code& body) { return workflow_kind<Deposit, Balance>("run", body); }
  void run(const workflow_code& body, std::int64_t input = 1) {
    code = std::make_shared<workflow_code>(body);
    const auto current = [this](workflow& w, Deposit::Reader in) { return (*code)(w, in); };
    node.add(service("shop").with(kind_of(current).revision("card", 3).update<Transfer, Balance>()));
    start(input);
    node.advance(30s);
  }
  // The worker's starts get this release. With 0 they get none, as in 0.5.0.
  void record_release(std::uint32_t hash) {
    on_send = [hash](workers::item& next) {
      auto* const entries = next.head.if_contains("entries");
      if (entries == nullptr) return;
      for (auto& entry : entries->as_array()) {
        if (entry.as_object().erase("release") != 0 && hash != 0) entry.as_object()["release"] = hash;
      }
    };
  }
  void expect_mistake(const std::string& text) {
    CAPTURE(is_in_worker);
    CHECK(field("state") == "stopped");
    CHECK_THAT(stop_reason(), ContainsSubstring(text));
  }
  void expect_no_mistake(const char* state = "completed") {
    CAPTURE(is_in_worker, stop_reason());
    CHECK(field("state") == state);
  }
};

std::string at_line(unsigned line) { return std::string{" at "} + __FILE__ + ':' + std::to_string(line); }

constexpr int declined = 500;

auto charge(workflow& w, std::int64_t cents) { return w.call<Deposit, Balance>("card", amount(cents)); }
constexpr unsigned line_of_charge = __LINE__ - 1;

// --- changed messages ---

auto charges_then_waits(std::int64_t cents) {
  return [cents](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto paid = co_await charge(w, cents);
    co_await w.sleep(1h);
    co_return paid;
  };
}

TEST_CASE_METHOD(shop, "a replay compares the message of a call", "[mistakes]") {
  run(charges_then_waits(5));
  deploy(charges_then_waits(6));
  node.advance(2h);
  expect_mistake("gives call 'card'" + at_line(line_of_charge) + " another message");
  expect_mistake(R"(.revision("card", 4))");
  deploy(charges_then_waits(5));
  node.advance(1h);
  CHECK(result() == 5);
}

TEST_CASE_METHOD(shop, "a replay compares sends, routing keys, compensations and children", "[mistakes]") {
  const int changed = GENERATE(0, 1, 2, 3);
  const auto release = [](int which) {
    return [which](workflow& w, Deposit::Reader) -> flow<Balance> {
      w.send<Transfer>("seat/1", amount(which == 0));
      w.publish<Announce>("amq.topic", which == 1 ? "a" : "b");
      w.on_failure<Deposit>("seat/1", amount(which == 2));
      co_await w.child<Deposit>("kid", amount(which == 3));
      co_await w.sleep(1h);
      co_return amount(0);
    };
  };
  node.add(workflow_kind<Deposit>("kid", [](workflow&, Deposit::Reader) -> flow<> { co_return; }));
  run(release(-1));
  deploy(release(changed));
  node.advance(2h);
  const std::array names{"send 'Transfer'", "publish 'Announce'", "on_failure 'Deposit'", "child 'kid'"};
  expect_mistake(names.at(static_cast<std::size_t>(changed)) + std::string{" at "} + __FILE__);
}

TEST_CASE_METHOD(shop, "another release may correct a message that was sent", "[mistakes]") {
  if (!is_in_worker) return;
  record_release(GENERATE(0U, 7U));
  run(charges_then_waits(5));
  deploy(charges_then_waits(6));
  node.advance(2h);
  expect_no_mistake();
  CHECK(result() == 5);
  CHECK(charges == 1);
}

TEST_CASE_METHOD(shop, "another release may not change the arguments of an undo", "[mistakes]") {
  if (!is_in_worker) return;
  const auto release = [](int booked, int undone) {
    return [booked, undone](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_await w
          .step(
              "book", [](int) {}, booked)
          .undo([](int) {}, undone);
      co_await w.sleep(1h);
      co_return amount(0);
    };
  };
  const int undone = GENERATE(1, 2);
  record_release(7);
  run(release(1, 1));
  deploy(release(2, undone));
  node.advance(2h);
  undone == 1 ? expect_no_mistake() : expect_mistake("that function may still run");
}

TEST_CASE("the hash of a release depends on its number and its name", "[mistakes]") {
  using workflows::release_hash;
  CHECK(release_hash(1, "a") == release_hash(1, "a"));
  CHECK(std::set{0U, release_hash(1), release_hash(2), release_hash(1, "a"), release_hash(1, "b")}.size() ==
        5);
}

TEST_CASE_METHOD(shop, "the check warns of a changed message, unless its revision is new", "[mistakes]") {
  run(charges_then_waits(5));
  const auto check = [this, text = node.export_run("run/1").value()](int cents, std::uint16_t revision) {
    return check_exported_runs(text, kind_of(charges_then_waits(cents)).revision("card", revision));
  };
  CHECK(check(5, 3).text() == "1 passed, 0 would stop, 0 not checked\n");
  CHECK(check(6, 4).text() == "1 passed, 0 would stop, 0 not checked\n");
  const auto report = check(6, 3);
  CHECK(report.passed());
  CHECK_THAT(report.text(), ContainsSubstring("run/1 would go on, but its code gives call 'card'"));
}

TEST_CASE_METHOD(shop, "a step gets its message as it was at the call", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    int cents = 5;
    const auto paid = w.call<Deposit, Balance>("card", [&cents](auto out) { out.setAmount(cents); });
    cents = 6;
    co_return co_await paid;
  });
  CHECK(result() == 5);
}

// --- changed schemas ---

// The program has one schema for each struct. So this pretends that an earlier one was that of `Earlier`.
template <class Earlier>
std::string with_layout(std::string exported, capnp::StructSchema now) {
  const auto quoted = [](capnp::StructSchema schema) {
    return boost::json::serialize(boost::json::string{workflows::layout_note(schema)});
  };
  const auto at = exported.find(quoted(now));
  REQUIRE(at != std::string::npos);
  return exported.replace(at, quoted(now).size(), quoted(capnp::Schema::from<Earlier>()));
}

TEST_CASE_METHOD(shop, "a run notes each struct once, and the check finds a changed type", "[mistakes]") {
  const auto body = [](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto first = co_await charge(w, 1);
    co_await w.sleep(10min);
    const auto second = co_await charge(w, 2);
    co_await w.sleep(1h);
    co_return amount(first->getAmount() + second->getAmount());
  };
  run(body);
  node.crash_and_restart(20min);
  node.advance(1s);
  const auto text = node.export_run("run/1").value();
  std::size_t notes = 0;
  for (auto at = text.find("layout"); at != std::string::npos; at = text.find("layout", at + 1)) ++notes;
  CHECK(charges == 2);
  CHECK(notes == 2);
  const auto check = [&](const std::string& runs) { return check_exported_runs(runs, kind_of(body)).text(); };
  CHECK_THAT(check(with_layout<Fail>(text, capnp::Schema::from<Deposit>())),
             ContainsSubstring("would stop: the field Deposit.amount has another type, position or default "
                               "than when the input was recorded"));
  CHECK_THAT(check(with_layout<Transfer>(text, capnp::Schema::from<Balance>())),
             ContainsSubstring("would stop: the field Balance.amount") && ContainsSubstring("step 1"));
  CHECK(check(with_layout<Deposit>(text, capnp::Schema::from<Balance>())).starts_with("1 passed"));
}

TEST_CASE_METHOD(shop, "a worker stops a run whose input had another type", "[mistakes]") {
  on_send = [](workers::item& next) {
    for (auto& body : next.bodies) {
      if (body.starts_with(R"({"layout")")) body = workflows::layout_note(capnp::Schema::from<Fail>());
    }
  };
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.sleep(1h);
    co_return amount(0);
  });
  node.crash_and_restart();
  node.advance(2h);
  CHECK((stop_reason().find("the field Deposit.amount has another type") != std::string::npos) ==
        is_in_worker);
}

// --- oversights ---

flow<> meter(workflow& w, bool has_bug) {
  co_await w.sleep(1s);
  if (has_bug) throw std::logic_error{"secret"};
  throw w.fail("secret");
}
constexpr unsigned line_of_meter = __LINE__ - 5;

TEST_CASE_METHOD(shop, "an exception in the loser of a race is seen at once", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto background = meter(w, /*has_bug=*/true);
    co_await w.race(background, w.sleep(1ms));
    co_await w.sleep(5s);
    co_return co_await charge(w, 1);
  });
  expect_mistake("the coroutine" + at_line(line_of_meter) + " threw an exception that no code reads");
  CHECK(charges == 0);
}

TEST_CASE_METHOD(shop, "a failure does not hide an exception in another part of `all`", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    try {
      co_await w.all(meter(w, /*has_bug=*/false), meter(w, /*has_bug=*/true));
    } catch (const workflow_failure&) {
    }
    co_return amount(0);
  });
  expect_mistake("threw an exception that no code reads");
}

TEST_CASE_METHOD(shop, "an exception in an `all` that never ends is seen at the end", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.race(w.all(meter(w, /*has_bug=*/true), w.sleep(1h)), w.sleep(5s));
    co_return amount(0);
  });
  expect_mistake("threw an exception that no code reads");
}

TEST_CASE_METHOD(shop, "a failure that no code reads is seen", "[mistakes]") {
  const int way = GENERATE(0, 1, 2, 3, 4);
  run([way](workflow& w, Deposit::Reader) -> flow<Balance> {
    if (way == 0) co_await charge(w, declined);
    if (way == 1) co_await w.all(charge(w, 1), charge(w, declined));
    if (way == 2) co_await w.any(charge(w, declined), w.sleep(1h));
    if (way == 3) co_await w.race(charge(w, -1), w.sleep(1ms));
    if (way == 4) co_await w.race(meter(w, /*has_bug=*/false), w.sleep(1ms));
    co_await w.sleep(10s);
    co_return amount(0);
  });
  expect_mistake("never reads the failure of " + (way == 4 ? "the coroutine" + at_line(line_of_meter)
                                                           : "call 'card'" + at_line(line_of_charge)));
}

TEST_CASE_METHOD(shop, "a step that is never awaited is seen, and the fix continues the run", "[mistakes]") {
  const auto release = [](bool awaits) {
    return [awaits](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_await w.sleep(1s);
      const auto paid = charge(w, 7);
      if (awaits) co_return co_await paid;
      co_return amount(0);
    };
  };
  run(release(false));
  expect_mistake("never awaits call 'card'" + at_line(line_of_charge));
  deploy(release(true));
  node.advance(1h);
  CHECK(result() == 7);
}

TEST_CASE_METHOD(shop, "a coroutine that is never awaited is seen", "[mistakes]") {
  run([](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (in.getAmount() == 0) co_return amount(0);
    (void)meter(w, /*has_bug=*/false);
    co_return w.continue_as_new<Deposit>();
  });
  expect_mistake("never awaits the coroutine" + at_line(line_of_meter));
}

TEST_CASE_METHOD(shop, "a call that starts as the code ends is seen", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto nothing = []() -> flow<> { co_return; };
    co_await w.race(charge(w, 1), nothing());
    co_return amount(0);
  });
  expect_mistake("ends before call 'card'" + at_line(line_of_charge) + " can run");
  CHECK(charges == 0);
}

TEST_CASE_METHOD(shop, "a call or an exception after `continue_as_new` is seen", "[mistakes]") {
  const std::size_t way = GENERATE(0U, 1U, 2U);
  run([way](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (in.getAmount() == 0) co_return amount(0);
    const auto next = w.continue_as_new<Deposit>();
    if (way == 0) throw std::runtime_error{"a bug"};
    if (way == 1) throw w.fail("no");
    co_await charge(w, 1);
    co_return next;
  });
  const std::array texts{"threw an exception", "fails after `continue_as_new`", "so that work never runs"};
  expect_mistake(texts.at(way));
  CHECK(charges == 0);
}

TEST_CASE_METHOD(shop, "clean-up code that never awaits a step is seen", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto guard = w.on_cancel([&w]() -> flow<> {
      (void)charge(w, 1);
      co_return;
    });
    co_await w.sleep(1h);
    co_return amount(0);
  });
  node.cancel_run("run/1");
  node.advance(30s);
  CHECK(field("state") == "stopped");
}

TEST_CASE_METHOD(shop, "the signal of a loser goes to the new history, unless the code reads it",
                 "[mistakes]") {
  const bool reads = GENERATE(false, true);
  const bool was_withdrawn = GENERATE(false, true);
  run([reads, was_withdrawn](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto early = w.signal<Remind>().within(1h);
    if (in.getAmount() == 0) {
      const auto got = co_await early;
      co_return amount(got ? 1 : 0);
    }
    if (was_withdrawn) co_await w.any(early, w.sleep(1s));
    co_await w.race(early, w.sleep(1s));
    co_await w.sleep(45s);
    if (reads) co_await early;
    co_return w.continue_as_new<Deposit>();
  });
  node.send<Remind>("run/1");
  node.advance(2h);
  expect_no_mistake();
  CHECK(result() == (reads ? 0 : 1));
}

TEST_CASE_METHOD(shop, "a signal that the loser of a race has taken is seen", "[mistakes]") {
  const bool is_kept = GENERATE(false, true);
  run([is_kept](workflow& w, Deposit::Reader) -> flow<Balance> {
    std::optional<step<Remind>> early = w.signal<Remind>();
    co_await w.race(*early, w.sleep(1s));
    if (!is_kept) early.reset();
    co_await w.sleep(1h);
    co_return amount(0);
  });
  node.send<Remind>("run/1");
  node.advance(1min);
  CHECK(stop_reason().empty() == is_kept);
  node.advance(2h);
  expect_mistake("never reads signal 'Remind', which the loser of a `race` has taken");
}

TEST_CASE_METHOD(shop, "a loser's signal that the code reads later is not reported", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto bid = w.signal<Remind>();
    while (co_await w.race(bid, w.sleep(1s)) == 1) co_await w.sleep(1h);
    co_return amount(0);
  });
  node.send<Remind>("run/1");
  node.advance(2h);
  expect_no_mistake();
}

TEST_CASE_METHOD(shop, "a signal that loses a race after it has lost an `any` is seen", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto bid = w.signal<Remind>();
    co_await w.any(bid, w.sleep(1s));
    co_await w.race(bid, w.sleep(1s));
    co_await w.sleep(1min);
    co_return amount(0);
  });
  node.send<Remind>("run/1");
  node.advance(2h);
  expect_mistake("never reads signal 'Remind'");
}

TEST_CASE_METHOD(shop, "an update that the loser of a race has taken is seen", "[mistakes]") {
  const std::string way = GENERATE("dropped", "kept", "in a group", "withdrawn before", "continues");
  CAPTURE(way);
  run([way](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (in.getAmount() == 0) co_return amount(0);
    std::optional early = w.update<Transfer, Balance>();
    if (way == "withdrawn before") co_await w.any(*early, w.sleep(1s));
    if (way == "in a group") {
      co_await w.race(w.any(*early, w.signal<Remind>()), w.sleep(1s));
    } else {
      co_await w.race(*early, w.sleep(1s));
    }
    if (way != "kept" && way != "continues") early.reset();
    co_await w.sleep(1h);
    if (way == "continues") co_return w.continue_as_new<Deposit>();
    co_return amount(0);
  });
  auto bidder = node.probe("probe/2");
  bidder.send<Transfer>("run/1");
  node.advance(1min);
  CHECK(stop_reason().empty() == (way == "kept" || way == "continues"));
  node.advance(2h);
  expect_mistake("never reads update 'Transfer'");
}

TEST_CASE_METHOD(shop, "a loser's update that the code answers later is not reported", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto bid = w.update<Transfer, Balance>();
    while (co_await w.race(bid, w.sleep(1s)) == 1) co_await w.sleep(1h);
    bid.result().reply(amount(7));
    co_return amount(0);
  });
  auto bidder = node.probe("probe/2");
  bidder.send<Transfer>("run/1");
  node.advance(2h);
  CHECK(bidder.expect<Balance>()->getAmount() == 7);
  expect_no_mistake();
}

TEST_CASE_METHOD(shop, "an option of a step that has started is seen", "[mistakes]") {
  const int which = GENERATE(0, 1, 2);
  run([which](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto paid = charge(w, -1);
    co_await w.race(paid, w.sleep(1ms));
    (void)(which == 0 ? paid.within(1h) : which == 1 ? paid.timeout(1h) : paid.attempts(1));
    const auto outcome = co_await paid;
    co_return amount(outcome ? 1 : 0);
  });
  const std::array names{"within", "timeout", "attempts"};
  expect_mistake(std::string{"calls `"} + names.at(static_cast<std::size_t>(which)) + "` on call 'card'" +
                 at_line(line_of_charge) + ", which has already started");
}

TEST_CASE_METHOD(shop, "a withdrawn signal takes a new timeout", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto bid = w.signal<Remind>();
    co_await w.any(bid, w.sleep(1s));
    co_await bid.within(1s);
    co_return amount(0);
  });
  expect_no_mistake();
}

struct seat_lock {
  ~seat_lock() { of.send<Transfer>("seat/1", amount(1)); }
  workflow& of;
};

flow<> hold_seat(workflow& w) {
  const seat_lock held{w};
  co_await w.sleep(1h);
}

TEST_CASE_METHOD(shop, "a destructor's send in a loser that outlives the code is seen", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.race(hold_seat(w), w.sleep(1s));
    co_return amount(0);
  });
  expect_mistake("a destructor's send 'Transfer'");
}

TEST_CASE_METHOD(shop, "a destructor sends when its run is cancelled, after the clean-up code",
                 "[mistakes]") {
  const bool terminates = GENERATE(false, true), has_left_memory = GENERATE(false, true);
  const bool cleans_up = GENERATE(false, true);
  run([cleans_up](workflow& w, Deposit::Reader) -> flow<Balance> {
    cleanup_guard guard;
    if (cleans_up) {
      guard = w.on_cancel([&w]() -> flow<> {
        w.send<Transfer>("seat/1", amount(2));
        co_return;
      });
    }
    co_await hold_seat(w);
    co_return amount(0);
  });
  if (has_left_memory) node.advance(10min);
  terminates ? node.terminate_run("run/1") : node.cancel_run("run/1");
  node.advance(1min);
  expect_no_mistake(terminates ? "terminated" : "cancelled");
  if (terminates) {
    CHECK_THAT(steps(), !ContainsSubstring("send"));
  } else {
    CHECK(digits() == (cleans_up ? 21U : 1U));
  }
}

TEST_CASE_METHOD(shop, "a destructor does not send when its run leaves memory", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await hold_seat(w);
    co_return amount(0);
  });
  node.advance(10min);
  node.restart();
  CHECK(steps() == "sleep:waiting");
  node.advance(2h);
  expect_no_mistake();
  CHECK(digits() == 1);
}

TEST_CASE_METHOD(shop, "a run that is cancelled with other code or without a worker can skip its destructors",
                 "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await hold_seat(w);
    co_return amount(0);
  });
  node.advance(10min);
  if (is_in_worker) stop_workers();
  *code = [](workflow&, Deposit::Reader) -> flow<Balance> { throw std::runtime_error{"a bug"}; };
  node.cancel_run("run/1");
  node.advance(5s);
  if (is_in_worker) {
    expect_no_mistake("running");
    node.skip_compensation("run/1");
    node.advance(5s);
  }
  expect_no_mistake("cancelled");
  CHECK_THAT(field("failure"), ContainsSubstring("its clean-up was skipped"));
  node.advance(10min);
  CHECK(node.broker().problems().empty());
}

TEST_CASE_METHOD(shop, "a new guard gives 0 only to a run that has passed its place", "[mistakes]") {
  const bool has_stopped = GENERATE(false, true);
  const auto release = [has_stopped](bool is_guarded) {
    return [has_stopped, is_guarded](workflow& w, Deposit::Reader) -> flow<Balance> {
      const auto early = w.sleep(1h);
      co_await w.race(early, w.sleep(1s));
      if (has_stopped && !is_guarded) throw std::runtime_error{"a bug"};
      const auto version = is_guarded ? w.version("change", 1) : 7;
      co_await early;
      co_return amount(version);
    };
  };
  run(release(false));
  deploy(release(true));
  node.advance(2h);
  expect_no_mistake();
  CHECK(result() == (has_stopped ? 1 : 0));
}

flow<Balance> two_charges(workflow& w, std::int64_t cents) {
  const auto first = charge(w, cents);
  const auto second = charge(w, 1);
  co_await w.sleep(2s);
  if (const auto paid = co_await first; !paid) co_return paid;
  co_return co_await second;
}

TEST_CASE_METHOD(shop, "ordinary code is not reported", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto unused = w.sleep(1h);
    co_await w.signal<Remind>().within(1s);
    if (co_await two_charges(w, declined)) co_return w.fail("it was paid");
    co_await w.any(two_charges(w, 1), w.sleep(1s));
    co_await w.any(w.all(charge(w, declined), w.sleep(1h)), w.sleep(1s));
    const std::vector both{charge(w, declined), charge(w, declined)};
    for (const auto& one : co_await w.all(both)) {
      if (!one) break;
    }
    const std::vector meters{meter(w, /*has_bug=*/false), meter(w, /*has_bug=*/false)};
    try {
      const auto later = charge(w, 1);
      co_await w.all(meters);
      co_await later;
    } catch (const workflow_failure&) {
    }
    try {
      co_await meter(w, /*has_bug=*/true);
    } catch (const std::logic_error&) {
    }
    const auto ended = w.sleep(1ms);
    co_await ended;
    co_await w.any(ended, w.all(charge(w, 1), meter(w, /*has_bug=*/true)));
    co_await w.race(charge(w, -1), w.sleep(1ms));
    co_return amount(0);
  });
  expect_no_mistake();
}

TEST_CASE_METHOD(shop, "a run that fails or leaves memory is not reported", "[mistakes]") {
  run([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto later = charge(w, 1);
    co_await w.sleep(1h);
    co_await charge(w, 1);
    co_await w.any(charge(w, declined), w.sleep(1h));
    co_return w.fail("it gives up");
  });
  node.advance(2h);
  expect_no_mistake("failed");
}

// Version 0.5.0 has recorded these steps for code with the mistake too, if the service was not strict.
auto slips(int way) {
  return [way](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto late = [](workflow& of, bool has_bug) -> flow<> {
      co_await of.sleep(1s);
      if (has_bug) throw std::logic_error{"a bug"};
    };
    if (way == 0) (void)charge(w, 1);
    {
      const auto paid = co_await charge(w, declined);
      if (way != 1 && paid) co_return paid;
    }
    co_await w.race(late(w, way == 2), w.sleep(1ms));
    const auto slow = charge(w, -1);
    co_await w.race(slow, w.sleep(1ms));
    if (way == 3) (void)slow.attempts(1);
    if (const auto paid = co_await slow) co_return paid;
    if (way == 4) (void)charge(w, 1);
    co_await w.sleep(1h);
    if (way == 5) (void)charge(w, 1);
    co_return amount(9);
  };
}

TEST_CASE_METHOD(shop, "a mistake in the past of a run does not stop it", "[mistakes]") {
  const int way = GENERATE(0, 1, 2, 3, 4);
  CAPTURE(way);
  record_release(0);
  run(slips(-1));
  const auto report = check_exported_runs(node.export_run("run/1").value(), kind_of(slips(way)));
  CHECK(report.passed());
  CHECK(report.warnings.size() == 1);
  deploy(slips(way));
  node.advance(2h);
  expect_no_mistake();
  CHECK(result() == 9);
}

TEST_CASE_METHOD(shop, "a mistake at a new event stops the run, also after a restart", "[mistakes]") {
  run(slips(-1));
  for (int restart = 0; restart < 2; ++restart) {
    deploy(slips(5));
    node.advance(2h);
    expect_mistake("never awaits call 'card'");
  }
  CHECK(check_exported_runs(node.export_run("run/1").value(), kind_of(slips(5))).stopping.size() == 1);
}

// --- time ---

TEST_CASE_METHOD(shop, "a signal that was in time wins against a sleep that has ended since", "[mistakes]") {
  const bool races = GENERATE(false, true);
  const auto bid_after = GENERATE(5s, 15s);
  add([races](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto closing = w.sleep(10s);
    co_await w.all(closing, w.sleep(20s));
    const auto bid = w.signal<Remind>();
    const auto first = races ? w.race(closing, bid) : w.any(closing, bid);
    co_return amount(static_cast<std::int64_t>(co_await first));
  });
  start();
  node.advance(bid_after);
  node.send<Remind>("run/1");
  node.advance(1min);
  CHECK(result() == (bid_after < 10s ? 1 : 0));
}

TEST_CASE("a turn in a worker has the time at which it starts, and not that of its task", "[mistakes]") {
  simulated_worker::mode served;
  test_node node;
  std::vector<std::int64_t> times;
  node.add(durable<Account>("slow").on<Ask>([&times](turn<Account>& t, Ask::Reader) {
    times.push_back(t.now());
    simulated_worker::sleep(1s);
  }));
  for (int n = 0; n < 4; ++n) node.send<Ask>("slow/1");
  node.advance(10s);
  REQUIRE(times.size() == 4);
  CHECK(served.task_count < 4);
  CHECK(times[3] - times[0] == 3000);
}

// --- the option ---

TEST_CASE("`strict` is accepted, and `strict(false)` is an error", "[mistakes]") {
  const auto kind = [] { return workflow_kind<Deposit, Balance>("run", charges_then_waits(1)); };
  const auto failure_of = [](const auto& part) {
    const auto all = detail::collect(part);
    return all.failure ? all.failure->text : std::string{};
  };
  const std::string refusal = "every service is strict: remove the option";
  CHECK(failure_of(service("a").strict().with(kind().strict())).empty());
  CHECK(failure_of(service("a").strict(false).with(kind())) == refusal);
  CHECK(failure_of(service("a").with(kind().strict(false))) == refusal);
  CHECK(failure_of(kind().strict(false)) == refusal);
}

}  // namespace mistakes_test
