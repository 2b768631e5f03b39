// The options, heartbeats and permits of single calls, in virtual time.
#include "broker/broker.hpp"
#include "mailbox/message/properties.hpp"
#include "tests/durable/workflows/saga.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <set>

namespace long_calls_test {

using namespace saga;

// Each attempt adds a dot to its progress, and fails until that has as many dots as the amount.
struct imports : world {
  imports() {
    node.add(activity<Deposit, Balance>("import", [this](activity_call& call, Deposit::Reader in,
                                                         Balance::Builder out) {
               seconds.push_back((node.now() - began) / 1000);
               keys.insert(call.idempotency_key());
               const auto progress = call.last_progress() + '.';
               call.heartbeat(progress);
               if (std::ssize(progress) < in.getAmount()) throw std::runtime_error{"interrupted"};
               out.setAmount(call.attempts());
             }).retry({.attempts_max = 2}));
    add([this](workflow& w, Deposit::Reader in) -> flow<Balance> {
      auto call = w.call<Deposit, Balance>("import", amount(in.getAmount())).retry(policy);
      co_return co_await call;
    });
  }
  void limit(const std::string& rule) {
    REQUIRE(node.control("limits.put", R"({"name": "import", )" + rule + '}').has_value());
  }
  bool has_entries() {
    return !node.broker().context().store.read_entries({"/actors/import/1", "m", "m", 1})->empty();
  }

  retry_policy policy{.attempts_max = 5, .first_delay = 10s, .delay_max = 30s};
  std::int64_t began = node.now();
  std::vector<std::int64_t> seconds;
  std::set<std::string> keys;
};

TEST_CASE_METHOD(imports, "a call is given up after its own attempts and delays", "[workflow]") {
  if (GENERATE(false, true)) limit(R"("at_once": 1)");
  start(9);
  node.advance(5min);
  CHECK(seconds == std::vector<std::int64_t>{0, 10, 30, 60, 90});
  CHECK(keys.size() == 1);
  CHECK_THAT(field("failure"), ContainsSubstring("interrupted"));
  const auto last = shown().at("steps").at(0).at("heartbeat");
  CHECK(last.at("progress") == ".....");
  CHECK(last.at("attempt") == 5);
  const auto letter = node.take("import.dead");
  REQUIRE(letter);
  CHECK(text_property(letter->properties(), property::type) == type_of<Deposit>());
  CHECK_FALSE(has_entries());
}

TEST_CASE_METHOD(imports, "a call keeps its progress and its own attempts through a crash", "[workflow]") {
  if (GENERATE(false, true)) limit(R"("at_once": 1)");
  start(5);
  node.advance(40s);
  node.crash_and_restart();
  node.advance(5min);
  CHECK(result() == 4);
  CHECK(seconds.size() == 5);
  CHECK_FALSE(has_entries());
}

TEST_CASE_METHOD(imports, "a call that is cancelled while it waits for a permit is never made",
                 "[workflow]") {
  limit(R"("paused": true)");
  start(1);
  start(1, "run/2");
  node.advance(5min);
  node.crash_and_restart();
  node.cancel_run("run/1");
  node.advance(1s);
  CHECK(field("state") == "cancelled");
  CHECK(seconds.empty());
  limit(R"("paused": false, "at_once": 1)");
  node.advance(1s);
  CHECK(field("state", "run/2") == "completed");
  CHECK(seconds.size() == 1);
  CHECK_FALSE(has_entries());
}

TEST_CASE_METHOD(imports, "a turn starts a call with options", "[workflow]") {
  node.add(durable<Account>("starter").on<Deposit>([this](turn<Account>& t, Deposit::Reader) {
    CHECK_THROWS_AS(t.start<Deposit>("import", amount(9), {}, {.timeout = -1s}), turn_error);
    t.start<Deposit>("import", amount(9), {}, {.retry = policy});
  }));
  policy.attempts_max = GENERATE(1U, 3U);
  node.send<Deposit>("starter/1");
  node.advance(5min);
  CHECK(seconds.size() == policy.attempts_max);
}

}  // namespace long_calls_test
