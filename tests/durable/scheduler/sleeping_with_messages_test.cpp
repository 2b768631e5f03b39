// An actor that sleeps with messages behaves like one that stays awake. Each test runs with both budgets.
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace sleeping_with_messages_test {

using namespace saga;

class memory_for {
public:
  explicit memory_for(std::uint64_t actors) {
    if (const char* const present = std::getenv(variable)) before_ = present;
    ::setenv(variable, std::to_string(actors * actor_scheduler::actor_size).c_str(), 1);
  }
  ~memory_for() { before_ ? ::setenv(variable, before_->c_str(), 1) : ::unsetenv(variable); }
  memory_for(const memory_for&) = delete;
  memory_for& operator=(const memory_for&) = delete;

private:
  static constexpr const char* variable = "POSTHORN_MEMORY_ACTORS_MAX";
  std::optional<std::string> before_;
};

// A negative amount fails while `is_broken`.
struct accounts {
  accounts(std::uint64_t budget, bool in_worker) : memory{budget}, is_small{budget < 100} {
    worker.serves = [in_worker](const actor_kind&) { return in_worker; };
  }
  auto kind(const std::string& name = "account") {
    return durable<Account>(name)
        .on<Deposit>([this](turn<Account>& t, Deposit::Reader m) {
          tries[std::string{t.id()}].push_back({m.getAmount(), t.attempts()});
          if (m.getAmount() < 0 && is_broken) throw std::runtime_error{"the bank is closed"};
          t.state().setBalance(t.state().getBalance() * 10 + std::abs(m.getAmount()));
        })
        .on<Remind>([](turn<Account>& t, Remind::Reader m) {
          t.remind<Deposit>(std::to_string(m.getAmount()), std::chrono::seconds{m.getAfter()},
                            amount(m.getAmount()));
        })
        .on<Transfer>([](turn<Account>& t, Transfer::Reader m) {
          for (std::int64_t id = 0; id < m.getAmount(); ++id)
            t.send<Deposit>("account/" + std::to_string(id), amount(1));
        })
        .idle_after(1h);
  }
  auto retrying(std::uint32_t limit, std::chrono::milliseconds delay) {
    return kind().delivery_limit(limit).supervision(
        {.name = {}, .back_off = {.minimum = delay, .maximum = delay}});
  }
  static std::string name(int id) { return "account/" + std::to_string(id); }
  void deposit(int count, std::int64_t digit) {
    for (int id = 0; id < count; ++id) node.send<Deposit>(name(id), amount(digit));
    node.advance(1ms);
  }
  void remind(const std::string& to, std::uint32_t after, std::int64_t digit) {
    node.send<Remind>(to, [=](Remind::Builder m) {
      m.setAfter(after);
      m.setAmount(digit);
    });
  }
  int with_balance(int count, std::int64_t balance) {
    int out = 0;
    for (int id = 0; id < count; ++id)
      out += node.has_state(name(id)) && node.state<Account>(name(id))->getBalance() == balance ? 1 : 0;
    return out;
  }
  node_context& context() { return node.broker().context(); }
  kind_backlog backlog() { return kind_backlogs(context()).at("account"); }
  kind_load load() {
    const auto all = context().actors->scheduler().loads();
    return *std::ranges::find(all, "account", &kind_load::kind);
  }
  std::uint64_t problems(problem_kind what) {
    std::uint64_t out = 0;
    for (const auto& one : node.broker().problems()) out += one.what == what ? one.count : 0;
    return out;
  }

  memory_for memory;
  const bool is_small;
  simulated_worker::mode worker;
  bool is_broken = true;
  std::map<std::string, std::vector<std::pair<std::int64_t, std::uint32_t>>> tries;
  test_node node;
};

TEST_CASE("messages wait for a worker in order, and are counted, also after a restart", "[sleepers]") {
  accounts all{GENERATE(2U, 10'000U), true};
  all.node.add(all.kind());
  all.worker.crash(1min);
  for (const auto digit : {1, 2, 3}) all.deposit(50, digit);
  all.node.advance(10s);
  CHECK(all.load().awake <= (all.is_small ? 2U : 50U));
  CHECK(all.backlog().waiting == 150);
  CHECK(all.backlog().oldest_age / 1000 == 10);
  CHECK(all.problems(problem_kind::no_worker) == 50);
  if (GENERATE(false, true)) all.node.crash_and_restart();
  all.node.advance(1min);
  CHECK(all.with_balance(50, 123) == 50);
  CHECK(all.backlog().waiting == 0);
  CHECK(all.node.broker().problems().empty());
}

TEST_CASE("without a worker, an actor with messages sleeps when its idle time is over", "[sleepers]") {
  accounts all{10'000, true};
  all.node.add(all.kind().idle_after(1s));
  all.worker.crash(1min);
  all.deposit(3, 7);
  all.node.advance(5s);
  CHECK(all.load().awake == 0);
  CHECK(all.problems(problem_kind::no_worker) == 3);
  all.node.advance(56s);
  CHECK(all.with_balance(3, 7) == 3);
}

TEST_CASE("a failing message keeps its count, its delay and its problem", "[sleepers]") {
  accounts all{GENERATE(2U, 10'000U), GENERATE(false, true)};
  const bool is_strict = GENERATE(false, true);
  auto kind = all.retrying(3, 10s);
  all.node.add(is_strict ? kind.strict_order() : std::move(kind));
  all.deposit(20, -1);
  all.node.advance(2s);
  all.deposit(20, 2);
  all.node.advance(2s);
  CHECK(all.load().awake <= (all.is_small ? 2U : 20U));
  CHECK(all.problems(problem_kind::failing) == 20);
  CHECK(all.load().failing == 20);
  CHECK(all.backlog().waiting == (is_strict ? 40 : 20));
  CHECK(all.tries["7"].size() == (is_strict ? 1 : 2));
  all.node.advance(1min);
  using attempts = std::vector<std::pair<std::int64_t, std::uint32_t>>;
  const auto expected = is_strict ? attempts{{-1, 0}, {-1, 1}, {-1, 2}, {-1, 3}, {2, 0}}
                                  : attempts{{-1, 0}, {2, 0}, {-1, 1}, {-1, 2}, {-1, 3}};
  for (const auto& [id, own] : all.tries) CHECK(own == expected);
  CHECK(all.problems(problem_kind::failing) == 0);
  CHECK(all.problems(problem_kind::dead_letters) == 20);
  CHECK(all.load().failing == 0);
}

TEST_CASE("a restart adds no failure to the message of a sleeper", "[sleepers]") {
  accounts all{GENERATE(2U, 10'000U), false};
  all.node.add(all.retrying(9, 10s).strict_order());
  all.deposit(20, -1);
  all.node.advance(3s);
  all.is_broken = false;
  all.node.restart();
  all.node.advance(1min);
  CHECK(all.with_balance(20, 1) == 20);
  for (const auto& [id, own] : all.tries) CHECK(own.back().second == 1);
}

TEST_CASE("a message that its actor has taken does not expire while it waits for a worker", "[sleepers]") {
  accounts all{GENERATE(2U, 10'000U), true};
  all.node.add(all.kind().message_ttl(5s));
  all.worker.crash(1min);
  all.deposit(20, 1);
  all.node.advance(2min);
  CHECK(all.with_balance(20, 1) == 20);
}

TEST_CASE("due reminders wait in the store in their order, and those of another kind pass them",
          "[sleepers]") {
  accounts all{GENERATE(2U, 10'000U), true};
  all.worker.serves = [](const actor_kind& kind) { return kind.name == "account"; };
  all.node.add(all.kind()).add(all.kind("other"));
  for (int id = 0; id < 300; ++id) {
    for (const auto digit : {1, 2}) all.remind(all.name(id), 100 + static_cast<std::uint32_t>(digit), digit);
  }
  all.remind("other/1", 105, 5);
  all.node.advance(60s);
  all.worker.crash(60s);
  all.node.advance(46s);
  CHECK(all.node.state<Account>("other/1")->getBalance() == 5);
  if (all.is_small) CHECK(all.backlog().waiting < 30);
  all.node.advance(30s);
  CHECK(all.with_balance(300, 12) == 300);
}

TEST_CASE("the receivers of a large turn leave their messages to the list", "[sleepers]") {
  accounts all{GENERATE(2U, 10'000U), false};
  all.node.add(all.kind());
  all.node.send<Transfer>("account/sender", [](auto m) { m.setAmount(200); });
  all.node.advance(100ms);
  CHECK(all.with_balance(200, 1) == 200);
  CHECK(all.tries.size() == 200);
  CHECK(all.load().awake <= (all.is_small ? 2U : 201U));
}

TEST_CASE("a start finds more actors with messages than it reads", "[sleepers]") {
  constexpr int count = 4200;
  accounts all{50, false};
  all.node.add(all.retrying(9, 1h));
  all.deposit(count, -1);
  all.node.advance(1s);
  all.is_broken = false;
  GENERATE(false, true) ? all.node.restart() : all.node.crash_and_restart();
  all.node.advance(5s);
  CHECK(all.with_balance(count, 1) == count);
  CHECK(std::ranges::count_if(all.tries, [](const auto& one) {
          return one.second.size() == 2 && one.second.back().second == 1;
        }) == count);
  CHECK(all.backlog().waiting == 0);
}

}  // namespace sleeping_with_messages_test
