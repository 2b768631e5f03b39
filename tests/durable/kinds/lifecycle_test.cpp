// Forgetting, queries, maps, indexes, the change feed and the history, on a test node.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/parsed_message.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/testing.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <functional>
#include <set>

namespace lifecycle_test {

using namespace posthorn;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using names = std::vector<std::string>;
using account_turn = turn<bank::Account>;

namespace {

// A deposit of 0 forgets the account. Each other one also leaves a map entry.
durable<bank::Account> accounts() {
  return durable<bank::Account>("account")
      .on<bank::Deposit>([](account_turn& t, bank::Deposit::Reader m) {
        if (m.getAmount() == 0) return t.forget();
        t.state().setBalance(t.state().getBalance() + m.getAmount());
        t.map<bank::Deposit>("deposits").put(std::to_string(m.getAmount()), [&](auto one) {
          one.setAmount(m.getAmount());
        });
      })
      .on<bank::Remind>([](account_turn& t, bank::Remind::Reader m) {
        const auto fill = [](auto one) { one.setAmount(1000); };
        t.remind<bank::Deposit>("interest", std::chrono::milliseconds{m.getAfter()}, fill, 1s);
        t.after<bank::Deposit>("bonus", std::chrono::milliseconds{m.getAfter()}, fill);
      })
      .on<bank::Transfer>([](account_turn& t, bank::Transfer::Reader m) {
        t.ask<bank::Ask, bank::Fail>(
            m.getTo().cStr(), 1s, [](auto) {}, [](auto) {});
        if (m.getAmount() == 0) t.forget();
      })
      .on<bank::Balance>(
          [](account_turn& t, bank::Balance::Reader m) { t.state().setBalance(m.getAmount() + 1); })
      .on<bank::Fail>([](account_turn&, auto) {})
      .query<bank::Ask>([](view<bank::Account> account, bank::Ask::Reader, bank::Balance::Builder out) {
        if (account.id() == "broken") throw std::runtime_error{"no balance today"};
        out.setAmount(account.exists() ? account.state().getBalance() : -1);
        out.setTransfers(account.map<bank::Deposit>("deposits").page(100).size());
      });
}

durable<bank::Account> indexed_accounts() {
  return accounts().index("rich", [](bank::Account::Reader one) {
    if (one.getBalance() == 13) throw std::runtime_error{"unlucky"};
    return one.getBalance() < 0 ? std::nullopt : std::optional{one.getBalance() >= 100};
  });
}

void post(test_node& node, const std::string& to, std::int64_t amount) {
  (void)node.send<bank::Deposit>(to, [amount](auto m) { m.setAmount(amount); });
}
void deposit(test_node& node, const std::string& to, std::int64_t amount) {
  post(node, to, amount);
  node.run();
}
std::int64_t balance(test_node& node, const std::string& of) {
  return node.ask<bank::Ask, bank::Balance>(of, [](auto) {})->getAmount();
}
// Includes the records of forgotten actors.
names stored(test_node& node) {
  return node.broker().context().store.actor_paths("/actors/", "", 100).value();
}
names rich(test_node& node, bool is_rich = true) {
  return node.find("account").where("rich", is_rich).page(100).value();
}

void check_nothing_is_left(test_node& node) {
  const auto& store = node.broker().context().store;
  CHECK(stored(node).empty());
  CHECK(store.read_entries({"/actors/account/a"}).value().empty());
  CHECK(store.timers_due(INT64_MAX, 10).value().empty());
  CHECK_FALSE(node.broker().context().actors->find_awake("account/a"));
}

// Returns a function that restarts the node with another release of the kind.
auto run_releases(test_node& node, const durable<bank::Account>& first) {
  const auto current = std::make_shared<std::shared_ptr<const actor_kind>>(first.kind());
  node.at_start([current](broker& started) { REQUIRE(started.context().actors->add({*current})); });
  return [&node, current](const durable<bank::Account>& next) {
    node.run();
    *current = next.kind();
    node.restart();
  };
}

}  // namespace

TEST_CASE("a forgotten actor leaves nothing in the store or in memory", "[durable][forget]") {
  test_node node;
  node.add(indexed_accounts());
  deposit(node, "account/a", 500);
  (void)node.send<bank::Remind>("account/a", [](auto m) { m.setAfter(100); });
  deposit(node, "account/a", 0);
  check_nothing_is_left(node);
  CHECK(rich(node).empty());
  node.advance(1min);
  CHECK(balance(node, "account/a") == -1);
  check_nothing_is_left(node);
}

TEST_CASE("messages behind the forgetting turn go to a fresh actor, whatever crashes", "[durable][forget]") {
  const auto point = GENERATE(from_range(fault_points));
  const auto on = GENERATE(1U, 2U, 3U);
  test_node node;
  node.add(indexed_accounts());
  deposit(node, "account/a", 500);
  node.fail_at(point, on);
  post(node, "account/a", 0);
  const auto last = node.send<bank::Deposit>("account/a", [](auto m) { m.setAmount(7); });
  node.run();
  node.crash_and_restart();
  node.advance(1min);
  auto now = node.ask<bank::Ask, bank::Balance>("account/a", [](auto) {});
  INFO(point << " " << on);
  CHECK(
      (now->getAmount() == 7 || (!last.confirmed() && (now->getAmount() == 500 || now->getAmount() == -1))));
  CHECK(now->getTransfers() == (now->getAmount() == -1 ? 0 : 1));
  CHECK(rich(node).size() == (now->getAmount() == 500 ? 1 : 0));
  CHECK(stored(node).size() == (now->getAmount() == -1 ? 0 : 1));
}

TEST_CASE("no idempotency key is used twice for one name", "[durable][forget]") {
  std::set<std::string> keys;
  test_node node;
  node.add(durable<bank::Account>("account").on<bank::Deposit>([&keys](account_turn& t, auto) {
    keys.insert(t.idempotency_key());
    t.forget();
  }));
  for (int round = 0; round < 4; ++round) {
    deposit(node, "account/a", 1);
    CHECK(stored(node).empty());
    if (round % 2 == 0) node.crash_and_restart();
  }
  CHECK(keys.size() == 4);
}

TEST_CASE("a binding outlasts its forgotten actor", "[durable][forget]") {
  test_node node;
  node.add(accounts());
  node.declare_exchange("gifts", exchange_type::fanout);
  node.bind("account/a", "gifts");
  deposit(node, "account/a", 5);
  deposit(node, "account/a", 0);
  node.restart();
  node.publish<bank::Deposit>("gifts", "", [](auto m) { m.setAmount(3); });
  CHECK(balance(node, "account/a") == 3);
}

TEST_CASE("forget_after counts from the last turn, and not from the last query", "[durable][forget]") {
  test_node node;
  const auto upgrade = run_releases(node, accounts().forget_after(16h));
  deposit(node, "account/a", 1);
  node.advance(15h);
  deposit(node, "account/a", 2);
  node.crash_and_restart(15h);
  CHECK(balance(node, "account/a") == 3);
  SECTION("it is forgotten") {
    node.advance(3h);
    check_nothing_is_left(node);
  }
  SECTION("a release with a longer time keeps it") {
    upgrade(accounts().forget_after(32h));
    node.advance(16h);
    CHECK(balance(node, "account/a") == 3);
    node.advance(4h);
    check_nothing_is_left(node);
  }
  SECTION("a release without it keeps it for ever") {
    upgrade(accounts());
    node.advance(100h);
    CHECK(balance(node, "account/a") == 3);
  }
}

TEST_CASE("a query writes nothing and creates nothing", "[durable][query]") {
  test_node node;
  node.add(accounts());
  deposit(node, "account/a", 5);
  const auto written = [&node] {
    auto& context = node.broker().context();
    return std::pair{context.counters.bytes_written->value(),
                     context.store.read_state("/actors/account/a").value()};
  };
  const auto before = written();
  for (int number = 0; number < 20; ++number)
    CHECK(balance(node, "account/typo" + std::to_string(number)) == -1);
  CHECK(balance(node, "account/a") == 5);
  CHECK_THROWS_WITH(balance(node, "account/broken"), ContainsSubstring("failed: no balance today"));
  node.run();
  CHECK((written() == before));
  CHECK(stored(node) == names{"/actors/account/a"});
  CHECK_FALSE(node.broker().context().actors->find_awake("account/typo0"));
}

TEST_CASE("a query is not answered with a turn that may be lost", "[durable][query]") {
  const auto point = GENERATE(from_range(fault_points));
  test_node node;
  node.add(accounts());
  deposit(node, "account/a", 5);
  auto asker = node.probe("probe/asker");
  node.fail_at(point);
  post(node, "account/a", 1);
  (void)asker.send<bank::Ask>("account/a", [](auto) {});
  node.run();
  const bool is_answered = asker.count() != 0;
  if (is_answered) CHECK(asker.expect<bank::Balance>()->getAmount() == 6);
  node.crash_and_restart();
  node.run();
  if (is_answered) CHECK(balance(node, "account/a") == 6);
}

TEST_CASE("a query from another actor leaves no actor behind, nor does its late reply", "[durable][query]") {
  test_node node;
  node.add(accounts());
  for (const int amount : {0, 1}) {
    (void)node.send<bank::Transfer>("account/" + std::to_string(amount), [amount](auto m) {
      m.setTo("account/nobody");
      m.setAmount(amount);
    });
  }
  node.advance(1min);
  CHECK(node.find("account").page(9).value() == names{"account/1"});
  node.advance(24h);
  CHECK(stored(node) == names{"/actors/account/1"});
  CHECK(node.has_state("account/1"));
}

TEST_CASE("a map shows each turn its own and all earlier changes", "[durable][map]") {
  std::vector<std::string> seen;
  test_node node{{.seed = GENERATE(1U, 2U, 3U)}};
  node.add(
      durable<bank::Account>("shelf").delivery_limit(1).on<bank::Transfer>([&seen](account_turn& t, auto m) {
        auto map = t.map<bank::Deposit>("m");
        t.map<bank::Deposit>("m2").put("other", [](auto) {});
        const std::string key = m.getTo();
        if (m.getAmount() == -2) map.clear();
        if (m.getAmount() == -1) map.erase(key);
        if (m.getAmount() > 0) map.put(key, [&](auto one) { one.setAmount(m.getAmount()); });
        if (m.getAmount() == 9) return t.reject();
        auto& line = seen.emplace_back(map.get("b") ? "b:" : "-:");
        for (const auto& one : map.page(2, m.getAmount() == 0 ? key : ""))
          line += one.key + std::to_string(one.value->get().getAmount());
      }));
  const bool runs_between = GENERATE(false, true);
  const std::pair<const char*, int> steps[] = {{"b", 1},  {"a", 2}, {"c", 3}, {"a", 9},
                                               {"a", -1}, {"b", 0}, {"", -2}, {"d", 4}};
  for (const auto& step : steps) {
    (void)node.send<bank::Transfer>("shelf/1", [&step](auto m) {
      m.setTo(step.first);
      m.setAmount(step.second);
    });
    if (runs_between) node.restart();
  }
  node.run();
  CHECK(seen == names{"b:b1", "b:a2b1", "b:a2b1", "b:b1c3", "b:c3", "-:", "-:d4"});
}

namespace {

auto line_with(std::string text) {
  return [text = std::move(text)](bank::Line::Builder line) { line.setText(text); };
}

// Each later read would reuse the memory of an earlier one, if that had been freed.
std::string texts_from_temporaries(const map_view<bank::Line>& map, const std::function<void()>& change) {
  const bank::Line::Reader anna = map.get("anna")->get();
  const auto bert = map.get("bert")->get().getText();
  const auto first = map.page(1).front().value->get().getText();
  capnp::Text::Reader last;
  for (const auto& one : map.page(10, "anna")) last = one.value->get().getText();
  change();
  for (const auto& one : map.page(10)) (void)map.get(one.key);
  return std::string{anna.getText().cStr()} + bert.cStr() + first.cStr() + last.cStr();
}

}  // namespace

TEST_CASE("the readers from a map stay valid until the turn or the query ends", "[durable][map]") {
  test_node node;
  node.add(durable<bank::Account>("book")
               .on<bank::Deposit>([](account_turn& t, bank::Deposit::Reader) {
                 for (const std::string key : {"anna", "bert", "carl"})
                   t.map<bank::Line>("m").put(key, line_with(key));
               })
               .on<bank::Fail>([](account_turn& t, bank::Fail::Reader) {
                 auto map = t.map<bank::Line>("m");
                 t.reply<bank::Line>(line_with(texts_from_temporaries(map, [&map] {
                   map.put("anna", line_with("ANNA"));
                   map.erase("bert");
                   map.put("carl", map.get("anna")->get());
                 })));
               })
               .query<bank::Ask>([](view<bank::Account> book, bank::Ask::Reader, bank::Line::Builder out) {
                 out.setText(texts_from_temporaries(book.map<bank::Line>("m"), [] {}));
               }));
  (void)node.send<bank::Deposit>("book/1");
  node.run();
  // The test node keeps these two.
  const auto of_query = node.ask<bank::Ask, bank::Line>("book/1")->getText();
  const auto of_turn = node.ask<bank::Fail, bank::Line>("book/1")->getText();
  CHECK(std::string{of_query.cStr()} == "annabertannacarl");
  CHECK(std::string{of_turn.cStr()} == "annabertannacarl");
}

TEST_CASE("a test node keeps the states that it has returned", "[durable]") {
  test_node node;
  node.add(accounts());
  deposit(node, "account/a", 1);
  deposit(node, "account/b", 2);
  node.run();
  const auto a = node.state<bank::Account>("account/a").get(),
             b = node.state<bank::Account>("account/b").get();
  CHECK(a.getBalance() == 1);
  CHECK(b.getBalance() == 2);
}

TEST_CASE("the reader of a reply outlives the reply", "[durable]") {
  const auto reply_with = [](const std::string& text) {
    return detail::with_message<bank::Line>(line_with(text), [](const typed_message& m) {
      return std::make_unique<answer_of<bank::Line>>(m.body);
    });
  };
  const auto anna = reply_with("anna")->get(), bert = **reply_with("bert");
  (void)reply_with("carl");
  CHECK(std::string{anna.getText().cStr()} + bert.getText().cStr() == "annabert");
}

TEST_CASE("a turn keeps equal values once, and only the start of a scan", "[durable][map]") {
  const auto value_of_size = [](std::size_t size) {
    return std::make_shared<parsed_message>(std::vector<std::byte>(size));
  };
  lent_messages lent;
  const auto first = lent.keep(value_of_size(8));
  CHECK(lent.keep(value_of_size(8)) == first);
  CHECK(lent.keep(value_of_size(16)) != first);

  const auto value = value_of_size(std::size_t{1} << 20U);
  for (int n = 0; n < 1000; ++n) lent.keep_scanned(value);
  CHECK(value.use_count() == 1 + 64);
}

TEST_CASE("an index follows the state", "[durable][index]") {
  test_node node;
  node.add(indexed_accounts());
  for (const auto* name : {"account/a", "account/b", "account/c"}) deposit(node, name, 100);
  deposit(node, "account/b", -50);
  deposit(node, "account/c", -500);
  node.crash_and_restart();
  CHECK(rich(node) == names{"account/a"});
  CHECK(rich(node, false) == names{"account/b"});
  CHECK(node.find("account").page(1, "account/a").value() == names{"account/b"});
  CHECK_THAT(node.find("account").where("poor", 1).page(1).error().text,
             ContainsSubstring("has no index 'poor'"));
  CHECK_THAT(node.find("account").where("rich", true).where("x", "y").page(1).error().text,
             ContainsSubstring("one index"));
}

TEST_CASE("an index function that throws fails the turn and loses nothing", "[durable][index]") {
  test_node node;
  const auto upgrade = run_releases(node, indexed_accounts());
  deposit(node, "account/a", 10);
  deposit(node, "account/a", 3);
  CHECK(balance(node, "account/a") == 10);
  const auto problems = node.broker().problems();
  REQUIRE(problems.size() == 1);
  CHECK_THAT(problems.front().reason,
             ContainsSubstring("the index 'rich' of the kind 'account' threw an exception (unlucky)"));
  upgrade(accounts());
  node.advance(1s);
  CHECK(balance(node, "account/a") == 13);
}

TEST_CASE("a new index and a new forget_after reach the actors that exist", "[durable][index]") {
  test_node node;
  const auto upgrade = run_releases(node, accounts());
  for (int id = 0; id < 300; ++id)
    post(node, "account/" + std::to_string(id), id == 7 || id == 299 ? 100 : 1);
  upgrade(indexed_accounts());
  CHECK(rich(node) == names{"account/299", "account/7"});
  CHECK_FALSE(node.broker().context().actors->find_awake("account/7"));
  // A rollback leaves stale values, which the next upgrade must not show.
  upgrade(accounts());
  deposit(node, "account/7", -87);
  upgrade(indexed_accounts().forget_after(1h));
  CHECK(rich(node) == names{"account/299"});
  CHECK_THAT(node.broker().problems().at(0).reason,
             ContainsSubstring("omit actors whose code fails: actor 'account/7'"));
  deposit(node, "account/7", 1);
  node.advance(5s);
  CHECK(rich(node) == names{"account/299"});
  node.advance(2h);
  CHECK(stored(node).empty());
}

TEST_CASE("the change feed has each new state once", "[durable][feed]") {
  test_node node;
  const bool is_exchange = GENERATE(false, true);
  node.add(accounts().changes_to(is_exchange ? "changes" : "kept", body_format::json));
  deposit(node, "account/a", 5);
  CHECK_THAT(node.broker().problems().at(0).reason,
             ContainsSubstring("neither an exchange nor a queue: declare it"));
  node.declare_queue("kept");
  node.declare_exchange("changes", exchange_type::topic);
  node.bind("kept", "changes", "account/a");
  node.advance(1s);
  (void)node.send<bank::Fail>("account/a", [](auto) {});
  deposit(node, "account/a", 0);
  names seen;
  while (const auto one = node.take("kept")) {
    const auto headers = decode_table(headers_of(one->properties())).value();
    CHECK(as_string(*headers.find("x-actor")) == "account/a");
    seen.emplace_back(reinterpret_cast<const char*>(one->body().data()), one->body().size());
    if (headers.find("x-forgotten") != nullptr) seen.back() = "forgotten";
  }
  CHECK(seen == names{R"({"balance":"5","transfers":"0"})", "forgotten"});
}

TEST_CASE("a program reads the history of an actor until it is forgotten", "[durable][forget]") {
  test_node node;
  node.add(durable<bank::Account>("account")
               .keep_events(true)
               .on_event<bank::Deposit>(
                   [](auto state, auto m) { state.setBalance(state.getBalance() + m.getAmount()); })
               .on<bank::Deposit>([](account_turn& t, auto m) {
                 t.record<bank::Deposit>([&](auto event) { event.setAmount(m.getAmount()); });
                 if (m.getAmount() == 0) t.forget();
               }));
  for (const int amount : {5, 6, 7}) deposit(node, "account/a", amount);
  const auto events = node.history_of("account/a", 2, 5);
  REQUIRE(events.size() == 2);
  CHECK(events[0].number() == 2);
  CHECK(events[1].as<bank::Deposit>()->get().getAmount() == 7);
  CHECK(events[1].as<bank::Ask>() == nullptr);
  post(node, "account/a", 0);
  deposit(node, "account/a", 8);
  node.crash_and_restart();
  deposit(node, "account/a", 9);
  const auto fresh = node.history_of("account/a");
  REQUIRE(fresh.size() == 2);
  CHECK(fresh[0].as<bank::Deposit>()->get().getAmount() == 8);
}

}  // namespace lifecycle_test
