// A C++ activity in a worker. sdk/typescript/tests/activities.test.ts covers lost workers, limits and releases.
#include "broker/broker.hpp"
#include "durable/workers/protocol/item.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <set>

namespace served_calls_test {

using namespace saga;

struct in_worker {
  in_worker() {
    worker.serves = [this](const actor_kind& kind) { return is_served && kind.name == "export"; };
  }
  bool is_served = true;
  simulated_worker::mode worker;
};

// Each attempt adds a dot to its progress, and takes as many seconds as the amount. The result counts the dots.
struct exports : in_worker, world {
  exports() {
    const auto run = [this](activity_call& call, Deposit::Reader in, Balance::Builder out) {
      keys.insert(call.idempotency_key());
      if (is_down) call.heartbeat("The next heartbeat is held back until the result.");
      call.heartbeat(call.last_progress() + '.');
      if (is_down) throw std::runtime_error{"the target is down"};
      if (in.getAmount() != 0) simulated_worker::sleep(std::chrono::seconds{in.getAmount()});
      if (call.stop_token().stop_requested()) ++stops;
      out.setAmount(std::ssize(call.last_progress()) + 1);
    };
    node.add(activity<Deposit, Balance>("export", run)
                 .retry({.attempts_max = 4, .first_delay = 10s})
                 .timeout(90s)
                 .at_once(2));
    add([](workflow& w, Deposit::Reader in) -> flow<Balance> {
      auto call = w.call<Deposit, Balance>("export", amount(in.getAmount()));
      co_return co_await call;
    });
  }
  bool has(problem_kind what) {
    return std::ranges::count(node.broker().problems(), what, &problem::what) != 0;
  }

  bool is_down = false;
  unsigned stops = 0;
  std::set<std::string> keys;
};

TEST_CASE_METHOD(exports, "a call keeps its key and its progress when its activity changes sides",
                 "[served-calls]") {
  is_down = true;
  start(0);
  is_served = false;
  node.crash_and_restart();
  node.advance(1s);
  CHECK(worker.task_count == 1);
  is_served = true;
  is_down = false;
  node.crash_and_restart();
  node.advance(1min);
  CHECK(worker.task_count == 2);
  CHECK(result() == 3);
  CHECK(keys.size() == 1);
}

TEST_CASE_METHOD(exports, "a slow call in a worker is listed, and stops at its timeout", "[served-calls]") {
  for (const auto* const name : {"run/1", "run/2", "run/3"}) start(1000, name);
  node.advance(50s);
  CHECK(keys.size() == 2);
  CHECK_FALSE(has(problem_kind::worker_stuck));
  node.cancel_run("run/3");
  node.cancel_run("run/2");
  node.advance(20s);
  CHECK(stops == 1);
  CHECK(has(problem_kind::worker_stuck));
  node.advance(10min);
  CHECK_THAT(field("failure"), ContainsSubstring("timed out after 90000 ms"));
  CHECK(stops == 5);
  CHECK_FALSE(has(problem_kind::worker_stuck));
}

TEST_CASE_METHOD(exports, "an invalid verdict fails its attempt, and an invalid result its call",
                 "[served-calls]") {
  const bool damages_body = GENERATE(false, true);
  worker.on_send = [damages_body](workers::item& sent) {
    if (!sent.head.contains("verdict")) return;
    if (damages_body) {
      sent.bodies.at(0) = "not Cap'n Proto.";
    } else {
      sent.head["verdict"] = "maybe";
    }
  };
  start(0);
  node.advance(5min);
  CHECK_THAT(field("failure"), ContainsSubstring("the worker's result is invalid"));
  CHECK(worker.task_count == (damages_body ? 1 : 4));
}

}  // namespace served_calls_test
