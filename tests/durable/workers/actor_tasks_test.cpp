// Actors in a C++ worker. The suite `in-worker` also repeats other tests of actors there.
#include "bank.capnp.h"
#include "base/random.hpp"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/workers/protocol/item.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/stored_states.hpp"
#include "posthorn/testing.hpp"
#include "tests/mailbox/printed_result.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <set>

namespace actor_tasks_test {

using namespace posthorn;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using account_turn = turn<bank::Account>;

auto amount(std::int64_t value) {
  return [value](auto out) { out.setAmount(value); };
}

// The order of the events shows in the balance.
void apply_deposit(bank::Account::Builder state, bank::Deposit::Reader event) {
  state.setBalance((state.getBalance() * 3 + event.getAmount()) % 1'000'003);
}

void on_deposit(account_turn& t, bank::Deposit::Reader deposit) {
  t.record<bank::Deposit>(amount(deposit.getAmount()));
  t.reply<bank::Balance>(amount(t.state().getBalance()));
}

void on_line(account_turn& t, bank::Line::Reader line) {
  const std::string_view what = line.getText().cStr(), binary = "\xff%";
  auto map = t.map<bank::Balance>(binary);
  if (what == "stash" && t.state().getTransfers() % 2 == 0) return t.stash();
  if (what == "forget") t.forget();
  if (what == "many") {
    for (int n = 0; n < 4200; ++n) t.record<bank::Deposit>(amount(n));
  }
  if (what == "change") {
    t.state().setTransfers(t.state().getTransfers() + 1);
    t.unstash_all();
  }
  if (what == "put") map.put(std::string{binary} + std::to_string(map.page(100).size()));
  if (what == "remind") t.remind<bank::Deposit>(binary, 1s, amount(5));
  if (what == "timer") t.after<bank::Deposit>(binary, 2s, amount(6));
  t.record<bank::Deposit>(amount(static_cast<std::int64_t>(map.page(100).size())));
  if (what == "reject") t.reject("no");
  if (what == "permanent") throw permanent_failure{"never"};
  if (what == "throw") throw std::runtime_error{"not now"};
  if (what == "hang") simulated_worker::sleep(1h);
  t.reply_error(t.defer(), what);
}

durable<bank::Account> accounts() {
  return durable<bank::Account>("account")
      .on_event<bank::Deposit>(apply_deposit)
      .on<bank::Deposit>(on_deposit)
      .on<bank::Line>(on_line)
      .query<bank::Ask>([](view<bank::Account> seen, bank::Ask::Reader, bank::Balance::Builder out) {
        out.setAmount(seen.exists() ? seen.state().getBalance() : -1);
      })
      .index("odd", [](bank::Account::Reader state) { return state.getBalance() % 2 == 0 ? "" : "\xfe"; })
      .delivery_limit(0);
}

struct stage : simulated_worker::mode, test_node {
  explicit stage(const durable<bank::Account>& kind, bool starts_in_worker = true)
      : is_in_worker{starts_in_worker} {
    serves = [this](const actor_kind&) { return is_in_worker; };
    declare_queue("replies");
    declare_queue("account.dead");
    add(service("bank").with(kind));
  }

  void tell(const char* what) {
    detail::with_message<bank::Line>(
        [what](auto line) { line.setText(what); },
        [this](const typed_message& m) { send_raw("account/1", m, "replies", "\xfd"); });
  }
  void tell_json(const char* type, std::string_view json) {
    send_raw("account/1", {type, std::as_bytes(std::span{json}), body_format::json}, "replies");
  }
  std::int64_t balance() { return ask<bank::Ask, bank::Balance>("account/1", {}, 1min)->getAmount(); }
  std::string problems(problem_kind what) {
    run();
    const auto all = broker().context().problems.of(what);
    return all.empty() ? "" : all.front().reason;
  }
  // Takes the messages of a queue. The headers of dead letters have times.
  std::string drain(std::string_view queue, bool has_properties = true) {
    std::string out;
    std::multiset<std::string> errors;
    run();
    while (const auto one = take(queue)) {
      // The error of a rejection is sent with its dead letter, so its place depends on the batches.
      const bool is_error = text_property(one->properties(), property::type) == error_reply_type;
      const auto bytes = has_properties ? one->bytes() : one->body();
      const std::string text{reinterpret_cast<const char*>(bytes.data()), bytes.size()};
      is_error ? void(errors.insert(text)) : void(out += text);
    }
    for (const auto& text : errors) out += text;
    return out;
  }

  bool is_in_worker;
};

// Returns all that can be seen of random messages and restarts.
std::vector<std::string> observe(std::uint64_t seed, bool uses_worker) {
  constexpr std::array lines{"stash", "change", "put",       "put",   "remind",
                             "timer", "reject", "permanent", "forget"};
  stage node{accounts().snapshot_every(7), uses_worker};
  std::vector<std::string> seen;
  node.tell("throw");
  for (int round = 0; round < 20; ++round) {
    node.tell_json("Deposit", round % 5 == 0 ? "unreadable" : R"({"amount": 4})");
    for (auto left = next_random(seed) % 5; left != 0; --left)
      node.tell(lines.at(next_random(seed) % lines.size()));
    node.advance(round % 2 == 0 ? 5s : 150s);
    if (round % 7 == 6) {
      node.is_in_worker = uses_worker && !node.is_in_worker;
      node.crash_and_restart();
    }
    seen.push_back(node.drain("replies") + node.drain("account.dead", false));
    seen.push_back(std::to_string(node.balance()));
    seen.push_back(std::to_string(node.find("account").where("odd", "\xfe").page(5).value().size()));
  }
  CHECK((node.task_count != 0) == uses_worker);
  return seen;
}

TEST_CASE("an actor that moves between a worker and its node behaves as it does in the node",
          "[cpp-actors]") {
  const auto seed = GENERATE(1U, 2U, 3U);
  CHECK(observe(seed, true) == observe(seed, false));
}

TEST_CASE("a worker rebuilds a state from several pages of events", "[cpp-actors]") {
  stage node{accounts().snapshot_every(0)};
  // A kind with queries stores the state after its first turn.
  node.tell("put");
  node.run();
  node.tell("many");
  node.run();
  const auto before = node.balance();
  CHECK(before > 0);
  node.crash_and_restart();
  SECTION("a query fails while no worker can do that") {
    node.crash(40s);
    CHECK_THROWS_WITH(node.balance(), ContainsSubstring("no worker of the service 'bank' has answered"));
    node.advance(20s);
  }
  SECTION("a rejected turn keeps the events") { node.tell("reject"); }
  CHECK(node.balance() == before);
  CHECK(node.ask<bank::Deposit, bank::Balance>("account/1")->getAmount() == before * 3 % 1'000'003);
  CHECK(node.history_of("account/1", 1, 5000).size() == 4202);
  node.tell("change");
  CHECK_THAT(node.drain("account.dead"), ContainsSubstring("snapshot_every is 0"));
}

TEST_CASE("a worker rebuilds an actor that has only events", "[cpp-actors]") {
  stage node{durable<bank::Account>("account")
                 .on_event<bank::Deposit>(apply_deposit)
                 .on<bank::Deposit>(on_deposit)
                 .snapshot_every(3)
                 .schema_version(4)};
  for (const auto expected : {1, 4, 13, 40, 121}) {
    CHECK(node.ask<bank::Deposit, bank::Balance>("account/1", amount(1))->getAmount() == expected);
    CHECK(node.has_state("account/1") == (expected >= 13));
    node.crash_and_restart();
  }
}

// From version 2 on, a deposit counts 10 times. A migration multiplies the balance by 100.
durable<bank::Account> ledgers(std::uint32_t version, std::uint32_t snapshot_every, bool migrates = true) {
  auto out = durable<bank::Account>("account")
                 .on_event<bank::Deposit>([version](auto state, auto event) {
                   state.setBalance(state.getBalance() + event.getAmount() * (version < 2 ? 1 : 10));
                 })
                 .on<bank::Deposit>(on_deposit)
                 .snapshot_every(snapshot_every)
                 .schema_version(version);
  if (version >= 2 && migrates)
    out.migrate<bank::Account>(1, [](auto old, auto next) { next.setBalance(old.getBalance() * 100); });
  return out;
}

enum class deployment : std::uint8_t { node, worker, worker_and_restart };

struct ledger_stage : simulated_worker::mode, test_node {
  ledger_stage(deployment given, const durable<bank::Account>& first) : how{given}, kind{first.kind()} {
    serves = [this](const actor_kind&) { return how != deployment::node; };
    if (how != deployment::node) add(first);
    if (how == deployment::node)
      at_start([this](posthorn::broker& started) { REQUIRE(started.context().actors->add({kind})); });
  }

  void deploy(const durable<bank::Account>& next) {
    kind = next.kind();
    if (how != deployment::node) add(next);
    if (how != deployment::worker) restart();
  }
  std::int64_t deposit(std::int64_t value) {
    return ask<bank::Deposit, bank::Balance>("account/1", amount(value), 1min)->getAmount();
  }

  deployment how;
  std::shared_ptr<const actor_kind> kind;
  stored_states states{*this};
};

TEST_CASE("a migration gets the snapshot, and the new release applies the later events", "[cpp-actors]") {
  const auto how = GENERATE(deployment::node, deployment::worker, deployment::worker_and_restart);
  const auto [every, expected] = GENERATE(std::pair{2U, 210}, std::pair{100U, 30});
  const bool is_by_command = GENERATE(false, true);
  CAPTURE(how, every, is_by_command);
  ledger_stage node{how, ledgers(1, every)};
  for (const auto balance : {1, 2, 3}) CHECK(node.deposit(1) == balance);
  node.deploy(ledgers(2, every));
  if (is_by_command) CHECK(node.states.migrate("account/").value().done == (every == 2 ? 1 : 0));
  CHECK(node.deposit(0) == expected);
  node.crash_and_restart();
  CHECK(node.deposit(1) == expected + 10);
}

TEST_CASE("a busy actor loses no event when it returns to its snapshot", "[cpp-actors]") {
  ledger_stage node{deployment::worker, ledgers(1, GENERATE(0U, 7U)).may_wait(1min)};
  node.on_send = [count = 0](workers::item& out) mutable {
    if (out.head.contains("effects") && ++count % 3 == 0) out.head["t"] = "miss";
  };
  for (int n = 0; n < 50; ++n) node.send<bank::Deposit>("account/1", amount(1));
  CHECK(node.deposit(0) == 50);
  node.crash_and_restart();
  CHECK(node.deposit(0) == 50);
}

TEST_CASE("a rollback does not apply the events of a newer version", "[cpp-actors]") {
  const auto how = GENERATE(deployment::node, deployment::worker, deployment::worker_and_restart);
  const auto [every, expected] = GENERATE(std::pair{0U, 40}, std::pair{3U, 13});
  CAPTURE(how, every);
  ledger_stage node{how, ledgers(1, every)};
  for (const auto balance : {1, 2, 3}) CHECK(node.deposit(1) == balance);
  node.deploy(ledgers(2, every, /*migrates=*/false));
  CHECK(node.deposit(1) == expected);
  if (every == 0) CHECK(node.history_of("account/1").size() == 4);
  node.deploy(ledgers(1, every));
  CHECK_THROWS(node.deposit(1));
  CHECK(node.states.versions("account").value() == std::map<std::uint64_t, std::uint64_t>{{2, 1}});
  node.deploy(ledgers(2, every, /*migrates=*/false));
  CHECK(node.deposit(0) == expected + 10);
}

TEST_CASE("an actor that has only events is counted and listed, and an export names it", "[cpp-actors]") {
  const auto how = GENERATE(deployment::node, deployment::worker);
  const auto version = GENERATE(0U, 1U);
  ledger_stage node{how, ledgers(version, 100)};
  CHECK(node.deposit(1) == 1);
  node.run();
  CHECK(node.states.count({.kind = "account"}).value().count == 1);
  CHECK(node.states.page({.kind = "account"}, 10).value().rows.size() == 1);
  CHECK(node.states.versions("account").value() == std::map<std::uint64_t, std::uint64_t>{{version, 1}});
  // The export of a backup does not know the kind.
  const auto line = export_line(node.broker().context().store, "account/1", {});
  REQUIRE_FALSE(line);
  CHECK_THAT(line.error().text, ContainsSubstring("event-sourced"));
}

TEST_CASE("messages wait while a worker cannot migrate their actor's state", "[cpp-actors]") {
  bool is_broken = true;
  stage node{accounts().schema_version(2).migrate<bank::Balance>(1, [&](auto old, auto next) {
    if (is_broken) throw std::runtime_error{"a bug"};
    next.setBalance(old.getAmount() + 1);
  })};
  node.store_state<bank::Balance>("account/1", 1, amount(9));
  node.send<bank::Deposit>("account/1", amount(2));
  node.advance(1h);
  CHECK_THAT(node.problems(problem_kind::unable), ContainsSubstring("cannot be migrated: a bug"));
  CHECK_THROWS_WITH(node.balance(), ContainsSubstring("a bug"));
  is_broken = false;
  node.crash();
  node.advance(1s);
  CHECK(node.problems(problem_kind::unable).empty());
  CHECK(node.state<bank::Account>("account/1")->getBalance() == 32);
  node.crash_and_restart();
  CHECK(node.balance() == 32);
}

TEST_CASE("a worker reads a state of another type only by an alias", "[cpp-actors]") {
  stage node{accounts().state_alias(capnp::typeId<bank::Balance>())};
  node.store_state<bank::Balance>("account/1", 0, amount(9));
  node.store_state<bank::Deposit>("account/2", 0, amount(9));
  node.send<bank::Deposit>("account/2");
  CHECK(node.balance() == 9);
  CHECK_THAT(node.problems(problem_kind::unable), ContainsSubstring("state_alias"));
}

TEST_CASE("a turn that hangs in a worker fails at its time limit", "[cpp-actors]") {
  stage node{accounts().may_wait(2min)};
  node.tell("hang");
  node.send<bank::Deposit>("account/1", amount(2));
  node.advance(119s);
  CHECK(node.balance() == -1);
  node.advance(5s);
  CHECK(node.balance() == 2);
  CHECK_THAT(node.drain("account.dead"), ContainsSubstring("has not ended within 120000 ms"));
}

TEST_CASE("an invalid effect of a C++ worker fails only its turn", "[cpp-actors]") {
  using row = std::pair<boost::json::object, std::string>;
  const std::vector<row> rows{
      {{{"do", "event"}, {"type", "0x1"}}, "has no event"},
      {{{"do", "send"}, {"type", "posthorn.cancel"}}, "is reserved"},
      {{{"do", "replyNow"}, {"type", "posthorn.terminate"}}, "is reserved"},
      {{{"do", "send"}, {"correlation", std::string(256, 'c')}}, "exceeds 255"},
      {{{"do", "send"}, {"capnp", false}}, "must be JSON"},
      {{{"do", "sendOrReply"}, {"type", "0x1"}}, "has no schema"},
      {{{"do", "start"}, {"to", boost::json::object{{"bytes", 99}}}}, "index of a body"}};
  stage node{accounts()};
  for (const auto& [changes, reason] : rows) {
    node.on_send = [&given = changes](workers::item& out) {
      if (!out.head.contains("effects")) return;
      auto& effect = out.head.at("effects").at(0).as_object();
      effect["to"] = "replies";
      effect["correlation"] = "";
      for (const auto& field : given) effect[field.key()] = field.value();
    };
    node.send<bank::Deposit>("account/1", amount(2));
    node.advance(5s);
    CHECK_THAT(node.drain("account.dead"), ContainsSubstring(reason));
  }
  node.on_send = nullptr;
  CHECK(node.balance() == -1);
  CHECK(node.drain("replies").empty());
}

}  // namespace actor_tasks_test
