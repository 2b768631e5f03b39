// Call limits with C++ activities and with external workers, and the leases of a node.
#include "broker/queues/queue_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/controls/limits/held_leases.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "posthorn/call_limits.hpp"
#include "tests/durable/workflows/outage.hpp"

#include <catch2/generators/catch_generators.hpp>

namespace limited_calls_test {

using namespace saga;

struct limited : outage {
  // The input 1 is the tenant "a", and any other is "b".
  void add_calls_of(const char* name) {
    add([name](workflow& w, Deposit::Reader in) -> flow<Balance> {
      const auto* const tenant = in.getAmount() == 1 ? "a" : "b";
      co_return co_await w.call<Transfer, Balance>(name, job(tenant)).limit_key(tenant).within(24h);
    });
  }
  void start_all(std::string_view tenants) {
    for (const char tenant : tenants)
      start(tenant == 'a' ? 1 : 2, ("run/" + std::to_string(++last_run)).c_str());
  }
  call_limit_status status(const char* name = "act") const { return limits.get(name).value(); }

  call_limits limits{node};
  int last_run = 0;
};

TEST_CASE_METHOD(limited, "the keys of an activity take turns at its rate, also after a crash", "[limits]") {
  add_calls_of("act");
  REQUIRE(limits.set("act", {.rate = 1, .period = 1min, .is_paused = true}).has_value());
  start_all("aaaabb");
  node.crash_and_restart(1h);
  REQUIRE(limits.set_if_missing("act", {.at_once = 9}).has_value());
  CHECK(problems() == "limit_paused 6");
  CHECK(status().keys.at(1).waiting == 2);
  CHECK(limits.list().value().at(0).limit.period == 1min);
  REQUIRE(limits.resume("act").has_value());
  node.advance(210s);
  CHECK(done == "a b a b");
  REQUIRE(limits.remove("act").has_value());
  node.advance(1s);
  CHECK(done == "a b a b a a");
  CHECK(problems().empty());
  CHECK_FALSE(limits.get("act").has_value());
  CHECK_FALSE(limits.set("act", {.at_once = 0}).has_value());
}

TEST_CASE_METHOD(limited, "each attempt needs a permit, and keeps its idempotency key", "[limits]") {
  REQUIRE(limits.set("act", {.rate = 1, .period = 1h}).has_value());
  down = {"a"};
  node.send<Transfer>("act/1", job("a"));
  node.advance(150min);
  CHECK(status().started == 3);
  node.advance(48h);
  CHECK(status().started == 20);
  CHECK(keys["a"].size() == 1);
  CHECK(problems() == "dead_letters 1");
}

TEST_CASE_METHOD(limited, "a call keeps its idempotency key when its dead letter is sent back",
                 "[limits][keys]") {
  if (GENERATE(false, true)) REQUIRE(limits.set("act", {.at_once = 1}).has_value());
  refuses = {"a"};
  node.send<Transfer>("act/1", job("a"));
  node.advance(1min);
  const auto letter = node.take("act.dead");
  REQUIRE(letter != nullptr);
  refuses.clear();
  publish_batch batch;
  batch.messages.push_back({make_returned_letter(*letter, "act/1")});
  node.broker().context().actors->find("act/1")->post(std::move(batch));
  node.advance(1min);
  CHECK(done == "a");
  CHECK(keys["a"].size() == 1);
}

TEST_CASE_METHOD(limited, "a call that waits for a permit can be cancelled or time out", "[limits]") {
  add_calls_of("act");
  REQUIRE(limits.pause("act").has_value());
  start_all("ab");
  node.cancel_run("run/1");
  node.advance(1s);
  CHECK(field("state") == "cancelled");
  CHECK(status().waiting == 1);
  node.advance(25h);
  CHECK(field("state", "run/2") == "failed");
  CHECK(status().waiting == 0);
  REQUIRE(limits.resume("act").has_value());
  node.advance(1h);
  CHECK(done.empty());
}

TEST_CASE_METHOD(limited, "an attempt in an external worker keeps its permit until it times out",
                 "[limits]") {
  node.add(activity<Transfer, Balance>("remote").by_workers().timeout(1h).retry({.attempts_max = 1}));
  add_calls_of("remote");
  REQUIRE(limits.set("remote", {.at_once = 1}).has_value());
  start_all("aab");
  REQUIRE(node.take("remote"));
  node.crash_and_restart();
  node.cancel_run("run/2");
  node.advance(59min);
  CHECK_FALSE(node.take("remote"));
  CHECK(status("remote").waiting == 1);
  node.advance(2min);
  CHECK(node.take("remote"));
  node.advance(2h);
  CHECK(status("remote").keys.empty());
}

TEST_CASE("a permit that is not renewed is lost before its lease ends", "[limits]") {
  using state = permits::permit::state;
  const control::call_outcome granted{boost::json::parse(R"({"lease": 1000, "held": [true]})").as_object()};
  permits::held_leases leases;
  leases.add(1, 7, /*stop_time=*/0, [] {});
  REQUIRE(leases.next_request(0));
  leases.on_reply(granted, 1000);
  CHECK(leases.status(1, 1000) == state::claiming);
  REQUIRE(leases.next_request(1000));
  leases.on_reply(granted, 1100);
  std::vector<std::function<void()>> changes;
  leases.take_changes(1100, changes);
  CHECK(leases.next_due() == 1200);
  REQUIRE(leases.next_request(1200));
  CHECK(leases.next_due() == 1800);
  CHECK(leases.status(1, 1799) == state::held);
  leases.take_changes(1800, changes);
  CHECK(changes.size() == 2);
  leases.on_reply(granted, 1900);
  CHECK(leases.status(1, 1900) == state::lost);
  leases.erase(1, /*stop_by=*/0);
  CHECK(leases.next_request(1900).value().at("release").as_array().size() == 1);
}

TEST_CASE("the permit of a lost attempt is released at its stop time", "[limits]") {
  const control::call_outcome granted{boost::json::parse(R"({"lease": 1000, "held": [true]})").as_object()};
  permits::held_leases leases;
  leases.add(1, 7, /*stop_time=*/5000, [] {});
  REQUIRE(leases.next_request(0));
  leases.on_reply(granted, 10);
  leases.erase(1, /*stop_by=*/5100);
  CHECK(leases.next_due() == 5100);
  CHECK_FALSE(leases.next_request(5099));
  CHECK(leases.next_request(5100).value().at("release").as_array().size() == 1);
}

}  // namespace limited_calls_test
