// A new actor is created by the batch of its first turn.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/actor_port.hpp"
#include "posthorn/node.hpp"
#include "posthorn/testing.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

#include <chrono>
#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <thread>

namespace creation_test {

using namespace posthorn;
using namespace std::chrono_literals;

auto accounts() {
  return durable<bank::Account>("account")
      .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader) {
        t.state().setBalance(t.state().getBalance() + 1);
      })
      .on<bank::Transfer>([](turn<bank::Account>& t, bank::Transfer::Reader m) {
        t.state().setTransfers(1);
        t.send<bank::Deposit>(m.getTo().cStr());
      });
}

sent_message transfer(test_node& node, const std::string& from, const std::string& to) {
  return node.send<bank::Transfer>(from, [&](auto m) { m.setTo(to); });
}

TEST_CASE("the first commit of a new actor contains its first turn", "[creation]") {
  test_node node{{.seed = GENERATE(1U, 2U, 3U)}};
  node.add(accounts()).advance(2s);
  node.fail_at("commit.done");
  transfer(node, "account/a", "account/a");
  node.run();
  REQUIRE(node.has_crashed());
  node.crash_and_restart();
  node.run();
  CHECK(node.state<bank::Account>("account/a")->getBalance() == 1);
}

TEST_CASE("new actors that send to each other lose nothing in a crash", "[creation]") {
  test_node node{{.seed = GENERATE(range(1U, 7U))}};
  node.add(accounts()).advance(2s);
  node.fail_at("commit.done", GENERATE(1U, 2U));
  transfer(node, "account/a", "account/b");
  transfer(node, "account/b", "account/a");
  node.run();
  REQUIRE(node.has_crashed());
  node.crash_and_restart();
  node.run();
  auto a = node.state<bank::Account>("account/a"), b = node.state<bank::Account>("account/b");
  CHECK(a->getBalance() == static_cast<std::int64_t>(b->getTransfers()));
  CHECK(b->getBalance() == static_cast<std::int64_t>(a->getTransfers()));
}

TEST_CASE("a new actor is stored although its first turn does not fit into the store", "[creation]") {
  const scratch_directory directory;
  const auto running = node::start({.data_directory = directory.path(), .map_size = 16 << 20}).value();
  auto rules = actor_kind{}.supervision;
  rules.shutdown.emplace().time = 1ms;
  const auto fill = [](turn<bank::Account>& t, bank::Ask::Reader) {
    t.send<bank::Transfer>(t.self(), [](auto m) { m.initTo(16 << 20); });
  };
  REQUIRE(running->add(accounts().on<bank::Ask>(fill).supervision(rules)));
  const auto sent = running->send<bank::Ask>("account/a", [](auto) {});
  std::optional<actor_state> stored;
  for (const auto until = std::chrono::steady_clock::now() + 60s;
       !stored && std::chrono::steady_clock::now() < until; std::this_thread::yield())
    stored = running->broker().context().actors->state_of("account/a").value();
  CHECK(sent.wait_for(0s) == std::future_status::timeout);
  REQUIRE(stored);
  CHECK(stored->turn == 0);
}

}  // namespace creation_test
