// What becomes of messages whose turns fail, are unknown, or are given up: with virtual time.
#include "actors/supervisor.hpp"
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/node.hpp"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

namespace failing_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

// Amounts below 0 fail as long as `broken`.
struct a_service {
  bool broken = true;
  std::vector<std::int64_t> seen;

  auto kind() {
    return durable<bank::Account>("account")
        .on<bank::Deposit>([this](turn<bank::Account>& t, bank::Deposit::Reader m) {
          if (m.getAmount() < 0 && broken)
            throw std::runtime_error{"the service at 10.0.0.1 does not answer"};
          seen.push_back(m.getAmount());
          t.state().setBalance(t.state().getBalance() + m.getAmount());
        })
        .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) {
          t.reply<bank::Balance>([&](auto b) { b.setAmount(t.state().getBalance()); });
        });
  }
};

void deposit(test_node& node, std::int64_t amount, const std::string& to = "account/anna") {
  (void)node.send<bank::Deposit>(to, [&](auto m) { m.setAmount(amount); });
}

std::vector<std::string> codes(test_node& node) {
  std::vector<std::string> out;
  for (const auto& one : node.broker().problems()) out.emplace_back(to_string(one.what));
  return out;
}

using strings = std::vector<std::string>;

}  // namespace

TEST_CASE("while one message fails, the others go on, and the trouble is told until it is over",
          "[failing]") {
  a_service service;
  test_node node;
  node.add(service.kind());
  for (const auto amount : {1, -2, 3}) deposit(node, amount);
  node.run();
  CHECK(service.seen == std::vector<std::int64_t>{1, 3});
  const auto problems = node.broker().problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems.front().what == problem_kind::failing);
  CHECK(problems.front().path == "/actors/account/anna");
  CHECK(problems.front().reason == "the service at 10.0.0.1 does not answer");
  service.broken = false;
  node.advance(1s);
  CHECK(service.seen == std::vector<std::int64_t>{1, 3, -2});
  CHECK(codes(node).empty());
}

TEST_CASE("with a strict order, those behind a message that fails wait for it", "[failing]") {
  a_service service;
  test_node node;
  node.add(service.kind().strict_order());
  for (const auto amount : {1, -2, 3}) deposit(node, amount);
  node.advance(10s);
  CHECK(service.seen == std::vector<std::int64_t>{1});
  CHECK(codes(node) == strings{"failing"});
  const auto metrics = node.broker().metrics();
  for (const auto* line :
       {"posthorn_actor_messages_waiting{kind=\"account\"} 2\n",
        "posthorn_actor_oldest_message_seconds{kind=\"account\"} 10",
        "posthorn_actor_standstill_seconds{kind=\"account\"} 10\n", "posthorn_problems{code=\"failing\"} 1\n",
        "posthorn_actor_turn_duration_seconds_count{kind=\"account\"}"}) {
    INFO(line);
    CHECK(metrics.find(line) != std::string::npos);
  }
  service.broken = false;
  node.advance(10s);
  CHECK(service.seen == std::vector<std::int64_t>{1, -2, 3});
  CHECK(codes(node).empty());
}

TEST_CASE("a service that is away for twelve hours costs no message", "[failing]") {
  a_service service;
  test_node node;
  node.add(service.kind());
  constexpr int count = 300;
  for (int n = 1; n <= count; ++n) deposit(node, -n);
  node.advance(12h);
  CHECK(service.seen.empty());
  CHECK(codes(node) == strings{"failing"});
  service.broken = false;
  node.advance(12min);  // the longest pause
  CHECK(service.seen.size() == count);
  CHECK(codes(node).empty());
}

TEST_CASE("retries do not keep in step with a service that is away at regular times", "[failing]") {
  int handled = 0;
  test_node node;
  const auto begin = node.now();
  for (const bool is_strict : {false, true}) {
    auto kind = durable<bank::Account>(is_strict ? "strict" : "loose")
                    .on<bank::Deposit>([&](turn<bank::Account>&, bank::Deposit::Reader) {
                      const auto ms = node.now() - begin;
                      if (ms < 2000 || ms % 1000 < 300) throw std::runtime_error{"away"};
                      ++handled;
                    })
                    .supervision({.back_off = {.maximum = 1s}});
    node.add(is_strict ? std::move(kind).strict_order() : std::move(kind));
  }
  for (int n = 0; n < 20; ++n) {
    deposit(node, 1, "loose/" + std::to_string(n));
    deposit(node, 1, "strict/" + std::to_string(n));
  }
  node.advance(20s);
  CHECK(handled == 40);
}

TEST_CASE("an actor of which one message in ten fails at first is not given up", "[failing]") {
  int turns = 0;
  test_node node;
  node.add(durable<bank::Account>("account").on<bank::Deposit>(
      [&](turn<bank::Account>& t, bank::Deposit::Reader m) {
        if (++turns % 10 == 0) throw std::runtime_error{"now and then"};
        t.state().setBalance(t.state().getBalance() + m.getAmount());
      }));
  constexpr int count = 5000;
  for (int n = 0; n < count; ++n) deposit(node, 1);
  node.advance(1min);
  CHECK(node.state<bank::Account>("account/anna")->getBalance() == count);
  CHECK(codes(node).empty());
}

TEST_CASE("a budget counts failures only as long as nothing goes well in between", "[failing][in-process]") {
  int turns = 0;
  bool all_fail = false;
  test_node node;
  node.add(durable<bank::Account>("account")
               .on<bank::Deposit>([&](turn<bank::Account>&, bank::Deposit::Reader) {
                 if (all_fail || ++turns % 2 == 0) throw std::runtime_error{"now and then"};
               })
               .supervision({.budget = restart_intensity{3, 10s}}));
  for (int n = 0; n < 100; ++n) deposit(node, 1);
  node.advance(1min);
  CHECK(codes(node).empty());
  CHECK(turns > 100);
  all_fail = true;
  for (int n = 0; n < 100; ++n) deposit(node, 1);
  node.advance(1min);
  const auto problems = node.broker().problems();
  REQUIRE(!problems.empty());
  CHECK(problems.front().what == problem_kind::given_up);
  CHECK(remedy_of(problems.front()) == "posthorn actors restart /actors/account/anna");
  all_fail = false;
  REQUIRE(node.tree().restart("/actors/account/anna").has_value());
  node.advance(10min);
  CHECK(codes(node).empty());
}

TEST_CASE("rules that name a budget only leave the back-off as it was", "[failing]") {
  const auto of = [](child_spec rules) {
    return durable<bank::Account>("account").supervision(std::move(rules)).kind()->supervision;
  };
  const auto known = actor_kind{}.supervision;
  const auto with_budget = of({.budget = restart_intensity{7, 1s}});
  CHECK(with_budget.back_off == known.back_off);
  CHECK(with_budget.restart == known.restart);
  CHECK(with_budget.budget == restart_intensity{7, 1s});
  const auto with_pause = of({.back_off = {.minimum = 1s}});
  CHECK(with_pause.back_off.minimum == 1s);
  CHECK(with_pause.back_off.maximum == known.back_off.maximum);
  CHECK(with_pause.handler_limit == known.handler_limit);
  CHECK(with_pause.budget == known.budget);
}

TEST_CASE("what an actor gives up is kept, with the reason, and the log tells of it", "[failing]") {
  a_service service;
  std::vector<std::string> log;
  test_node node{{.log = [&](auto, const std::string& line) { log.push_back(line); }}};
  node.add(service.kind().delivery_limit(2));
  deposit(node, -5);
  node.advance(1min);
  CHECK(codes(node) == strings{"dead_letters"});
  const auto found = std::find_if(log.begin(), log.end(), [](const std::string& line) {
    return line.find("dead-lettered a message") != std::string::npos;
  });
  REQUIRE(found != log.end());
  INFO(*found);
  for (const auto* part : {"actor 'account/anna'", "after 3 tries", "delivery_limit", "does not answer",
                           "kept in queue 'account.dead'"})
    CHECK(found->find(part) != std::string::npos);
  CHECK(found->find("'Deposit'") != std::string::npos);
  const auto dead = node.take("account.dead");
  REQUIRE(dead != nullptr);
  const auto headers = decode_table(headers_of(dead->properties()));
  REQUIRE(headers.has_value());
  const auto* text = headers->find("x-last-death-text");
  REQUIRE(text != nullptr);
  CHECK(as_string(*text) == "the service at 10.0.0.1 does not answer");
  CHECK(codes(node).empty());
}

TEST_CASE("a message of a type that the program does not know waits for one that does", "[failing]") {
  const auto first = [](test_node& node) {
    node.add(durable<bank::Account>("account").on<bank::Ask>([](turn<bank::Account>&, bank::Ask::Reader) {}));
  };
  const auto directory = std::filesystem::temp_directory_path() / "posthorn-failing-test";
  std::filesystem::remove_all(directory);
  {
    // An earlier release knew deposits, and one was left.
    a_service service;
    test_node node{{.directory = directory}};
    node.add(service.kind());
    deposit(node, -7);
    node.run();
    node.restart();
  }
  {
    test_node node{{.directory = directory}};
    first(node);
    node.advance(1h);
    CHECK(codes(node) == strings{"unknown_type"});
    node.restart();
  }
  {
    test_node node{{.directory = directory}};
    std::int64_t seen = 0;
    node.add(
        durable<bank::Account>("account")
            .on<bank::Balance>([&](turn<bank::Account>&, bank::Balance::Reader m) { seen = m.getAmount(); })
            .alias<bank::Balance>(type_of<bank::Deposit>()));
    node.advance(1h);
    CHECK(seen == -7);
    CHECK(codes(node).empty());
  }
  std::filesystem::remove_all(directory);
}

TEST_CASE("a state of an earlier version is migrated, step by step", "[migration]") {
  test_node node;
  // Version 1 was a Balance, version 2 a Deposit, version 3 is an Account.
  node.store_state<bank::Balance>("account/anna", 1, [](auto old) { old.setAmount(20); });
  node.store_state<bank::Deposit>("account/bert", 2, [](auto old) { old.setAmount(5); });
  node.add(durable<bank::Account>("account")
               .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) {
                 t.reply<bank::Balance>([&](auto b) { b.setAmount(t.state().getBalance()); });
               })
               .schema_version(3)
               .migrate<bank::Balance, bank::Deposit>(
                   1, [](auto old, auto now) { now.setAmount(old.getAmount() + 1); })
               .migrate<bank::Deposit>(2, [](auto old, auto now) { now.setBalance(old.getAmount() * 10); }));
  CHECK(node.ask<bank::Ask, bank::Balance>("account/anna", [](auto) {})->getAmount() == 210);
  CHECK(node.ask<bank::Ask, bank::Balance>("account/bert", [](auto) {})->getAmount() == 50);
  CHECK(node.ask<bank::Ask, bank::Balance>("account/carl", [](auto) {})->getAmount() == 0);
  CHECK(node.state<bank::Account>("account/anna")->getBalance() == 210);  // with the turn, it was written
}

TEST_CASE("another struct never reads an old state as its own", "[migration]") {
  test_node node;
  node.store_state<bank::Balance>("account/anna", 0, [](auto old) { old.setAmount(20); });
  const auto accounts = [] {
    return durable<bank::Account>("account").on<bank::Deposit>(
        [](turn<bank::Account>& t, bank::Deposit::Reader m) {
          t.state().setBalance(t.state().getBalance() + m.getAmount());
        });
  };
  node.add(accounts());
  deposit(node, 1);
  node.run();
  CHECK(codes(node) == strings{"unable"});
  const auto problem = node.broker().problems().front();
  INFO(problem.reason);
  CHECK(problem.reason.find("state_alias(" + type_of<bank::Balance>() + ")") != std::string::npos);
  CHECK(node.state<bank::Balance>("account/anna")->getAmount() == 20);

  // It only has another name now.
  test_node other;
  other.store_state<bank::Balance>("account/anna", 0, [](auto old) { old.setAmount(20); });
  other.add(accounts().state_alias(capnp::typeId<bank::Balance>()));
  deposit(other, 1);
  other.run();
  CHECK(other.state<bank::Account>("account/anna")->getBalance() == 21);
}

}  // namespace failing_test
