#include "posthorn/service.hpp"
#include "broker/broker.hpp"
#include "posthorn/events.hpp"

#include "posthorn/testing.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/broker/lab.hpp"

#include <catch2/matchers/catch_matchers_string.hpp>

#include <future>
#include <set>

namespace service_test {

using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using posthorn::activity_call;
using posthorn::service;
using card = posthorn::activity<bank::Deposit, bank::Balance>;

// Each Deposit starts a call, whose result is added to the balance.
posthorn::durable<bank::Account> payers() {
  return posthorn::durable<bank::Account>("payer")
      .on<bank::Deposit>([](lab::turn& t, bank::Deposit::Reader m) {
        t.start<bank::Deposit>("card", [&](auto call) { call.setAmount(m.getAmount()); });
      })
      .on<bank::Balance>([](lab::turn& t, bank::Balance::Reader m) {
        t.state().setBalance(t.state().getBalance() + m.getAmount());
      });
}

card cards(std::function<void(activity_call&, std::int64_t)> work) {
  return {"card", [work = std::move(work)](activity_call& call, auto wanted, auto out) {
            work(call, wanted.getAmount());
            out.setAmount(wanted.getAmount());
          }};
}

struct shop : lab::bench {
  shop() : bench{[](lab::turn&, std::int64_t) {}} {}

  [[nodiscard]] bool has_paid(std::int64_t sum) const {
    return eventually([&] {
      const auto state = node->state_of<bank::Account>("payer/1");
      return state && (*state)->get().getBalance() == sum;
    });
  }
  [[nodiscard]] bool has(posthorn::problem_kind what) const {
    const auto all = node->problems();
    return std::any_of(all.begin(), all.end(), [what](const auto& one) { return one.what == what; });
  }
  [[nodiscard]] std::string why_not(const service& wrong) const {
    const auto added = node->add(wrong);
    return added ? "" : added.error().text;
  }
};

void wait_for_stop(const activity_call& call) {
  std::promise<void> stopped;
  const std::stop_callback tell{call.stop_token(), [&stopped] { stopped.set_value(); }};
  stopped.get_future().wait();
}

TEST_CASE_METHOD(shop, "an attempt that times out is asked to stop, and its result is ignored", "[service]") {
  std::atomic<int> stops{0};
  const auto hang_at_first = [&stops](activity_call& call, std::int64_t) {
    if (call.attempts() != 0) return;
    wait_for_stop(call);
    ++stops;
  };
  REQUIRE(node->add(payers(), cards(hang_at_first).timeout(50ms)));
  send(5, 5, "payer/1");
  CHECK(has_paid(5));
  CHECK(eventually([&] { return stops == 1; }));
  node.reset();
}

posthorn::flow<> charge_once(posthorn::workflow& w, bank::Deposit::Reader) {
  co_await w.call<bank::Deposit, bank::Balance>("card");
}

TEST_CASE_METHOD(shop, "a call is asked to stop when its run is cancelled, and when the node stops",
                 "[service]") {
  std::atomic<int> calls{0}, stops{0};
  const auto hang = [&](activity_call& call, std::int64_t) {
    ++calls;
    wait_for_stop(call);
    ++stops;
  };
  REQUIRE(node->add(posthorn::workflow_kind<bank::Deposit>("run", charge_once), cards(hang).at_once(1)));
  send(1, 1, "run/1");
  REQUIRE(eventually([&] { return calls == 1; }));
  REQUIRE(node->cancel_run("run/1").get());
  CHECK(eventually([&] { return stops == 1; }));
  send(1, 1, "run/2");
  REQUIRE(eventually([&] { return calls == 2; }));
  node.reset();
  CHECK(stops == 2);
}

TEST_CASE_METHOD(shop, "cancellations overtake a backlog, and a compensation waits for the running call",
                 "[service]") {
  std::promise<void> release;
  std::atomic<int> calls{0};
  const auto hang = [&calls, released = release.get_future().share()](activity_call&, std::int64_t) {
    ++calls;
    released.wait();
  };
  const auto code = [](posthorn::workflow& w, bank::Deposit::Reader wish) -> posthorn::flow<> {
    w.on_failure<bank::Balance>("payer/1", [&](auto undo) { undo.setAmount(wish.getAmount()); });
    co_await w.call<bank::Deposit, bank::Balance>("card");
  };
  REQUIRE(node->add(posthorn::workflow_kind<bank::Deposit>("run", code), payers(), cards(hang).at_once(1)));
  send(100, 100, "run/0");
  CHECK(eventually([&] { return calls == 1; }));
  for (int n = 1; n <= 20; ++n) send(1, 1, ("run/" + std::to_string(n)).c_str());
  for (int n = 0; n <= 20; ++n) CHECK(node->cancel_run("run/" + std::to_string(n)).get());
  CHECK(has_paid(20));
  release.set_value();
  CHECK(has_paid(120));
  send(5, 5, "payer/1");
  CHECK(has_paid(125));
  CHECK(calls == 2);
  node.reset();
}

TEST_CASE_METHOD(shop, "a state that is read from outside includes the events since its snapshot",
                 "[service][in-process]") {
  const auto kind =
      posthorn::durable<bank::Account>("payer")
          .on_event<bank::Ask>([](auto state, auto) { state.setBalance(state.getBalance() + 1); })
          .on<bank::Deposit>([](lab::turn& t, bank::Deposit::Reader) { t.record<bank::Ask>(); });
  REQUIRE(node->add(kind));
  posthorn::test_node simulated;
  simulated.add(kind);
  for (int n = 1; n <= 3; ++n) {
    send(1, 1, "payer/1");
    CHECK(has_paid(n));
    simulated.send<bank::Deposit>("payer/1");
    simulated.run();
    CHECK(simulated.state<bank::Account>("payer/1")->getBalance() == n);
  }
}

TEST_CASE_METHOD(shop, "a slow call of a service's activity occupies only its own thread", "[service]") {
  std::promise<void> release;
  const auto hang_on_first = [released = release.get_future().share()](activity_call&, std::int64_t amount) {
    if (amount == 1) released.wait();
  };
  REQUIRE(node->add(service("shop").with(payers(), cards(hang_on_first).at_once(2).time_limit(50ms))));
  send(1, 40, "payer/1");
  CHECK(has_paid(819));
  CHECK(eventually([this] { return has(posthorn::problem_kind::handler_stuck); }));
  release.set_value();
  CHECK(has_paid(820));
  CHECK(eventually([this] { return !has(posthorn::problem_kind::handler_stuck); }));
}

TEST_CASE_METHOD(shop, "a failed call is retried with its key, and repeats no other call", "[service]") {
  const auto fail_some = [calls = seen](activity_call& call, std::int64_t amount) {
    calls->note(call.idempotency_key());
    if (amount == 20 || (amount % 5 == 0 && call.attempts() < 2)) throw std::runtime_error{"declined"};
  };
  REQUIRE(node->add(service("shop").with(payers(), cards(fail_some).at_once(4).delivery_limit(2))));
  send(1, 20, "payer/1");
  CHECK(has_paid(190));
  CHECK(eventually([this] { return has(posthorn::problem_kind::dead_letters); }));
  const auto keys = seen->all_texts();
  CHECK(keys.size() == 20 + 4 * 2);
  CHECK(std::set<std::string>(keys.begin(), keys.end()).size() == 20);
}

TEST_CASE_METHOD(shop, "a call that outlasts its node takes effect once", "[service]") {
  const auto until_stop = [calls = seen, &context = node->broker().context()](activity_call&,
                                                                              std::int64_t amount) {
    calls->take(amount);
    eventually([&] { return context.stopping.load(); });
  };
  REQUIRE(node->add(service("shop").with(payers(), cards(until_stop).at_once(1))));
  send(1, 3, "payer/1");
  REQUIRE(took({1}));
  reopen();
  REQUIRE(node->add(service("shop").with(payers(), cards([](activity_call&, std::int64_t) {}).at_once(1))));
  send(100, 100, "payer/1");
  CHECK(has_paid(106));
}

TEST_CASE_METHOD(shop, "an invalid service is rejected with a remedy, and adds nothing", "[service]") {
  CHECK_THAT(why_not(service("shop")), ContainsSubstring("has no kinds"));
  CHECK_THAT(why_not(service("").with(payers())), ContainsSubstring("use a word"));
  CHECK_THAT(why_not(service("shop").shards(0).with(payers())), ContainsSubstring("use 1 to 256"));
  CHECK_THAT(why_not(service("shop").replicas(2).with(payers())), ContainsSubstring("use 3, 5 or 7"));
  CHECK_THAT(why_not(service("shop").with(payers().shard_by(posthorn::before_first('/')))),
             ContainsSubstring("use a separator"));
  CHECK_THAT(why_not(service("shop").with(payers(), payers())), ContainsSubstring("already exists"));
  CHECK_FALSE(node->add(payers().shards(257)));
  CHECK(why_not(service("shop").with(payers())) == "");
}

TEST_CASE("a test node runs a service, also after a crash", "[service]") {
  posthorn::test_node node;
  bool is_down = true;
  node.add(service("shop").with(payers(), cards([&is_down](activity_call&, std::int64_t) {
                                  if (is_down) throw std::runtime_error{"down"};
                                })));
  (void)node.send<bank::Deposit>("payer/1", [](auto m) { m.setAmount(7); });
  node.advance(1s);
  node.crash_and_restart();
  is_down = false;
  node.advance(1min);
  CHECK(node.state<bank::Account>("payer/1")->getBalance() == 7);
}

}  // namespace service_test
