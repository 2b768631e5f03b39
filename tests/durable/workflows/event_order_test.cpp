// An outage changes when a run gets its events, but not their order.
#include "broker/broker.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <random>

namespace event_order_test {

using namespace saga;

struct with_workers : simulated_worker::mode {
  with_workers() {
    serves = [](const actor_kind& kind) { return kind.is_workflow; };
  }
};

struct auction_house : with_workers, world {
  void bid(std::int64_t value) {
    node.send<Remind>("run/1", amount(value));
    node.run();
  }
  void plant(const char* defect) { node.broker().context().faults.in_workflows = defect; }
};

// The result has a digit for each event: a `Remind` has its own, and a `Fail` counts as 9.
flow<Balance> auction(workflow& w, Deposit::Reader in) {
  const auto closing = w.sleep(10s);
  for (std::int64_t seen = 0;;) {
    const auto bid = w.signal<Remind>();
    const auto pause = w.signal<Fail>();
    const auto first = co_await w.any(closing, bid, pause);
    if (first == 0) co_return amount(seen);
    seen = seen * 10 + (first == 1 ? (co_await bid)->getAmount() : 9);
    if (in.getAmount() != 0) co_await w.sleep(std::chrono::seconds{in.getAmount()});
  }
}

TEST_CASE_METHOD(auction_house, "signals that wait reach an `any` in the order of their arrival", "[order]") {
  const auto* const defect = GENERATE("", "signals_by_step");
  plant(defect);
  add(auction);
  start(1);
  bid(1);
  node.send<Fail>("run/1");
  node.run();
  bid(2);
  node.advance(1min);
  CHECK(result() == (*defect == 0 ? 192 : 129));
}

TEST_CASE_METHOD(auction_house, "a signal counts against a deadline from when it was stored", "[order]") {
  const auto* const defect = GENERATE("", "deadlines_by_reminder");
  plant(defect);
  add(auction);
  start(0);
  crash(30s);
  for (const int value : {1, 2, 3, 4, 5}) {
    node.advance(3s);
    bid(value);
  }
  node.advance(1min);
  CHECK(result() == (*defect == 0 ? 123 : 12345));
}

TEST_CASE_METHOD(auction_house, "a slow loop loses no signal that was in time", "[order]") {
  add(auction);
  start(8);
  for (const int value : {1, 2, 3, 4, 5}) {
    node.advance(3s);
    bid(value);
  }
  node.advance(2min);
  CHECK(result() == 123);
}

TEST_CASE_METHOD(auction_house, "a deadline that is set after an outage gets its whole time", "[order]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.signal<Remind>();
    const auto second = co_await w.signal<Remind>().within(1min);
    co_return amount(second ? second->getAmount() : 0);
  });
  start();
  crash(1h);
  bid(1);
  node.advance(1h + 50s);
  bid(2);
  node.advance(1s);
  CHECK(result() == 2);
}

TEST_CASE_METHOD(auction_house, "a change of the date passes no deadline", "[order]") {
  add(auction);
  start(0);
  bid(1);
  node.set_wall_clock(-1h);
  node.advance(2s);
  bid(2);
  node.advance(1min);
  CHECK(result() == 12);
}

// Returns the result for bids at random times. With outages, the worker or the whole node is away in between.
std::int64_t random_auction(unsigned seed, bool has_outages, const char* defect = "") {
  std::mt19937 times{seed}, faults{seed + 1};
  auction_house all;
  all.add(auction);
  all.start(seed % 3);
  for (int value = 1; value < 9; ++value) {
    const std::chrono::milliseconds pause{1 + times() % 3000};
    const auto fault = has_outages ? faults() % 4 : 0;
    if (fault == 1) all.crash(std::chrono::milliseconds{faults() % 20'000});
    if (fault == 2) {
      all.node.crash_and_restart(pause);
    } else {
      all.node.advance(pause);
    }
    all.plant(defect);
    all.bid(value);
  }
  all.node.advance(5min);
  auto result = all.node.ask<Deposit, Balance>("run/1", amount(seed % 3));
  return result->getAmount();
}

TEST_CASE("the same bids at the same times give the same result through outages", "[order]") {
  unsigned found = 0;
  for (unsigned seed = 0; seed < 20; ++seed) {
    CAPTURE(seed);
    const auto calm = random_auction(seed, false);
    CHECK(random_auction(seed, true) == calm);
    if (found == 0 && random_auction(seed, true, "deadlines_by_reminder") != calm) ++found;
  }
  CHECK(found != 0);
}

}  // namespace event_order_test
