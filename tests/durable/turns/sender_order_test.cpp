// The messages of one sender to one actor keep their order, and other senders go on.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/sender_lines.hpp"
#include "posthorn/node.hpp"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <array>
#include <map>
#include <random>
#include <stdexcept>
#include <string>
#include <vector>

namespace sender_order_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

using amounts = std::vector<std::int64_t>;

// Each relay is one sender.
auto relays() {
  return durable<bank::Account>("relay").on<bank::Transfer>(
      [](turn<bank::Account>& t, bank::Transfer::Reader m) {
        t.send<bank::Deposit>("account/anna", [&](auto deposit) { deposit.setAmount(m.getAmount()); });
      });
}

void relay(test_node& node, std::int64_t sender, std::int64_t amount) {
  (void)node.send<bank::Transfer>("relay/" + std::to_string(sender), [&](auto m) { m.setAmount(amount); });
}

// A negative amount fails while the service is broken.
struct a_service {
  bool is_broken = true;
  amounts seen;

  auto kind() {
    return durable<bank::Account>("account").on<bank::Deposit>(
        [this](turn<bank::Account>&, bank::Deposit::Reader m) {
          if (m.getAmount() < 0 && is_broken) throw std::runtime_error{"away"};
          seen.push_back(m.getAmount());
        });
  }
};

constexpr std::int64_t sender_count = 4, numbers_per_sender = 256;

std::int64_t weight_of(std::int64_t sender) { return std::int64_t{1} << (8 * sender); }

// Returns the number of messages that were handled out of order. The state has the evidence, so that a turn which a crash
// has undone does not count: the balance has a byte with each sender's count, and `transfers` counts the mistakes.
std::uint64_t play(std::uint64_t seed, const std::string& defect) {
  struct planned_failures {
    std::uint64_t count = 0;
    std::chrono::milliseconds delay{0};  // 0 leaves it to the back-off.
  };
  std::map<std::int64_t, planned_failures> plans;
  test_settings settings;
  settings.seed = seed;
  settings.defects.in_workflows = defect;
  test_node node{settings};
  node.add(relays());
  node.add(durable<bank::Account>("account").on<bank::Deposit>(
      [&plans](turn<bank::Account>& t, bank::Deposit::Reader m) {
        if (auto& plan = plans.at(m.getAmount()); plan.count != 0) {
          --plan.count;
          if (plan.delay == 0ms) throw std::runtime_error{"away"};
          throw retryable_failure{"away"}.after(plan.delay);
        }
        const auto weight = weight_of(m.getAmount() / numbers_per_sender);
        const auto counts = t.state().getBalance();
        if (counts / weight % numbers_per_sender != m.getAmount() % numbers_per_sender)
          t.state().setTransfers(t.state().getTransfers() + 1);
        t.state().setBalance(counts + weight);
      }));

  constexpr std::array<std::chrono::milliseconds, 4> delays{0ms, 0ms, 300ms, 10min};
  constexpr std::array<std::chrono::milliseconds, 4> pauses{1ms, 20ms, 1s, 3min};
  std::mt19937_64 random{seed};
  std::int64_t sent = 0;
  for (int round = 0; round < 20; ++round) {
    for (auto count = random() % 6; count != 0; --count) {
      const auto sender = static_cast<std::int64_t>(random() % std::uint64_t{sender_count});
      const auto amount = sender * numbers_per_sender + sent / weight_of(sender) % numbers_per_sender;
      sent += weight_of(sender);
      auto& plan = plans[amount];
      if (random() % 4 == 0) plan.count = 1 + random() % 3;
      plan.delay = delays.at(random() % delays.size());
      relay(node, sender, amount);
    }
    node.advance(pauses.at(random() % pauses.size()));
    const auto fault = random() % 10;
    if (fault == 0) node.crash_and_restart();
    if (fault == 1) node.restart();
  }
  const auto failures_left = [&plans] {
    return std::ranges::any_of(plans, [](const auto& one) { return one.second.count != 0; });
  };
  for (int hour = 0; hour < 48 && failures_left(); ++hour) node.advance(1h);
  node.advance(1h);
  auto state = node.state<bank::Account>("account/anna");
  REQUIRE(state->getBalance() == sent);
  return state->getTransfers();
}

}  // namespace

TEST_CASE("a failing message holds only the later ones of its sender, and the problem counts them",
          "[order]") {
  a_service service;
  test_node node;
  node.add(relays());
  node.add(service.kind());
  for (const auto amount : {1, -2, 3, 4}) relay(node, 1, amount);
  node.advance(1s);
  relay(node, 2, 5);
  node.advance(1s);
  CHECK(service.seen == amounts{1, 5});
  const auto problems = node.broker().problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems.front().reason == "away; 2 later messages of the same sender wait");
  service.is_broken = false;
  node.advance(10s);
  CHECK(service.seen == amounts{1, 5, -2, 3, 4});
  CHECK(node.broker().problems().empty());
}

TEST_CASE("held messages go on in order when the failing one is dead-lettered", "[order]") {
  a_service service;
  test_node node;
  node.add(relays());
  node.add(service.kind().delivery_limit(2));
  for (const auto amount : {-1, 2, -3, 4, 5}) relay(node, 1, amount);
  node.advance(1min);
  CHECK(service.seen == amounts{2, 4, 5});
}

TEST_CASE("a message that finds too many asks open does not hold their replies", "[order]") {
  constexpr int count = 1010;
  using account_turn = turn<bank::Account>;
  test_node node;
  node.add(durable<bank::Account>("relay")
               .on<bank::Transfer>([](account_turn& t, bank::Transfer::Reader) {
                 for (int sent = 0; sent < count; ++sent) t.send<bank::Deposit>("account/anna");
               })
               .on<bank::Ask>([](account_turn& t, bank::Ask::Reader) { t.reply<bank::Balance>(); }));
  node.add(durable<bank::Account>("account")
               .on<bank::Deposit>([](account_turn& t, bank::Deposit::Reader) {
                 (void)t.ask<bank::Ask, bank::Line>("relay/1", 24h);
               })
               .on<bank::Balance>([](account_turn& t, bank::Balance::Reader) {
                 t.state().setBalance(t.state().getBalance() + 1);
               })
               .on<bank::Line>([](account_turn&, bank::Line::Reader) {}));
  relay(node, 1, 0);
  node.advance(10min);
  CHECK(node.state<bank::Account>("account/anna")->getBalance() == count);
}

TEST_CASE("the publishes of a program keep their order", "[order][in-process]") {
  a_service service;
  test_node node;
  node.add(service.kind());
  node.declare_exchange("news", exchange_type::fanout);
  node.bind("account/anna", "news");
  for (const auto amount : {1, -2, 3})
    node.publish<bank::Deposit>("news", "", [&](auto m) { m.setAmount(amount); });
  node.advance(1s);
  CHECK(service.seen == amounts{1});
  service.is_broken = false;
  node.advance(10s);
  CHECK(service.seen == amounts{1, -2, 3});
}

TEST_CASE("held messages fill a mailbox for the turns that send to it", "[order][in-process]") {
  a_service service;
  test_node node;
  node.add(relays());
  node.add(service.kind().mailbox_max(3));
  const amounts all{-1, 2, 3, 4, 5, 6};
  for (const auto amount : all) {
    relay(node, 1, amount);
    node.advance(1s);
  }
  CHECK(node.broker().context().actors->find("account/anna")->delayed.load() == 3);
  service.is_broken = false;
  node.advance(1h);
  // The test's own sends are independent, so the relay may retry them in any order.
  std::ranges::sort(service.seen);
  CHECK(service.seen == all);
}

TEST_CASE("an actor leaves further messages in its mailbox when it holds too many", "[order][in-process]") {
  constexpr std::int64_t per_turn = 1000, count = std::int64_t{sender_lines::held_count_max} + 3 * per_turn;
  bool is_broken = true;
  std::int64_t in_order = 0;
  test_node node;
  node.add(durable<bank::Account>("relay").on<bank::Transfer>(
      [&](turn<bank::Account>& t, bank::Transfer::Reader m) {
        for (std::int64_t n = 0; n < per_turn; ++n)
          t.send<bank::Deposit>("account/anna", [&](auto deposit) { deposit.setAmount(m.getAmount() + n); });
      }));
  node.add(
      durable<bank::Account>("account").on<bank::Deposit>([&](turn<bank::Account>&, bank::Deposit::Reader m) {
        if (is_broken) throw retryable_failure{"away"}.after(10min);
        if (m.getAmount() == in_order) ++in_order;
      }));
  for (std::int64_t first = 0; first < count; first += per_turn) relay(node, 1, first);
  node.advance(1s);
  const auto delayed = node.broker().context().actors->find("account/anna")->delayed.load();
  CHECK(delayed >= sender_lines::held_count_max);
  CHECK(delayed < sender_lines::held_count_max + 1000);
  is_broken = false;
  node.advance(11min);
  CHECK(in_order == count);
}

TEST_CASE("every sender keeps its order through failures, sleep and restarts", "[order]") {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    CAPTURE(seed);
    CHECK(play(seed, "") == 0);
  }
}

TEST_CASE("the check of the order finds a retry that is overtaken", "[order][in-process]") {
  std::uint64_t mistakes = 0;
  for (std::uint64_t seed = 1; seed <= 8 && mistakes == 0; ++seed) mistakes = play(seed, "retry_overtaken");
  CHECK(mistakes != 0);
}

TEST_CASE("the work for held messages is linear, even if each of them fails once", "[order][in-process]") {
  constexpr std::uint64_t count = 5000, sender = 7;
  sender_lines lines;
  lines.on_failed(sender, {1});
  for (std::uint64_t at = 2; at <= count; ++at) (void)lines.admit(sender, {at});
  CHECK(lines.held_count() == count - 1);
  std::uint64_t wakes = 0;
  for (std::uint64_t at = 1; at <= count; ++at) {
    REQUIRE(lines.admit(sender, {at}));
    std::vector<sequence> woken;
    lines.on_left({at}, woken);
    wakes += woken.size();
    if (woken.empty()) continue;
    lines.revoke_admissions();
    lines.on_failed(sender, woken.front());
    for (std::size_t next = 1; next < woken.size(); ++next) REQUIRE(!lines.admit(sender, woken[next]));
  }
  CHECK(lines.empty());
  CHECK(wakes < 2 * count);
}

TEST_CASE("removing a failing message wakes the first that remains", "[order][in-process]") {
  sender_lines lines;
  lines.on_failed(7, {1});
  for (std::uint64_t at = 2; at <= 4; ++at) CHECK(!lines.admit(7, {at}));
  CHECK(lines.admit(8, {5}));
  std::vector<sequence> woken;
  lines.remove_if(
      {{1}, {2}}, [](sequence) { return true; }, woken);
  CHECK(std::ranges::count(woken, sequence{3}) == 1);
  CHECK(!lines.admit(7, {4}));
  CHECK(lines.admit(7, {3}));
}

}  // namespace sender_order_test
