// Lists, revisions of the change feed, exports, imports, migrations and the check of states, on a test node.
#include "posthorn/stored_states.hpp"
#include "mailbox/message/properties.hpp"

#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "mailbox/message/field_table.hpp"
#include "posthorn/actor_map.hpp"
#include "posthorn/deploy_check.hpp"
#include "posthorn/testing.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/mailbox/printed_result.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <cmath>
#include <fstream>

namespace stored_states_test {

using namespace posthorn;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using version_counts = std::map<std::uint64_t, std::uint64_t>;
using account_turn = turn<bank::Account>;
using account_kind = durable<bank::Account>;

namespace {

constexpr std::int64_t unlisted = 999;

// A deposit of 0 forgets the account. Each other one also leaves a map entry. `transfers` is the value in the list.
account_kind accounts() {
  return account_kind("account")
      .on<bank::Deposit>([](account_turn& t, bank::Deposit::Reader m) {
        if (m.getAmount() == 0) return t.forget();
        t.state().setBalance(t.state().getBalance() + m.getAmount());
        t.map<bank::Deposit>("deposits").put(std::to_string(m.getAmount()), m);
      })
      .on<bank::Transfer>([](account_turn& t, auto) { t.state().setTransfers(t.state().getTransfers() + 1); })
      .on<bank::Remind>([](account_turn& t, bank::Remind::Reader m) {
        t.remind<bank::Deposit>("bonus", std::chrono::milliseconds{m.getAfter()},
                                [](auto one) { one.setAmount(1000); });
      })
      .query<bank::Ask>([](view<bank::Account> account, bank::Ask::Reader, bank::Balance::Builder out) {
        out.setAmount(account.state().getBalance());
        out.setTransfers(account.map<bank::Deposit>("deposits").page(100).size());
      })
      .index("negative", [](auto account) { return account.getBalance() < 0; })
      .list("byBalance",
            [](bank::Account::Reader account, bank::Balance::Builder row) -> std::optional<list_position> {
              if (account.getBalance() == unlisted) return std::nullopt;
              row.setAmount(account.getBalance());
              return list_position{account.getTransfers(), account.getBalance()};
            });
}

// The version 1 counts in cents, and cannot migrate a balance of 13.
account_kind accounts_in_cents() {
  return accounts().schema_version(1).migrate<bank::Account>(0, [](auto old, auto now) {
    if (old.getBalance() == 13) throw std::runtime_error{"unlucky"};
    now.setBalance(old.getBalance() * 100);
  });
}

auto with_balance(std::int64_t value) {
  return [value](bank::Account::Builder account) { account.setBalance(value); };
}

std::string text_of(const envelope& message) {
  return {reinterpret_cast<const char*>(message.body().data()), message.body().size()};
}

struct change {
  std::string actor, body;
  std::int64_t version, revision;
  bool is_forgotten, is_tombstone;
};

struct bank_node {
  explicit bank_node(const account_kind& first = accounts()) : kind{first.kind()} {
    node.at_start([this](broker& started) { REQUIRE(started.context().actors->add({kind})); });
    node.declare_queue("feed");
  }

  void deploy(const account_kind& next) {
    node.run();
    kind = next.kind();
    node.restart();
  }
  void deposit(const std::string& id, std::int64_t amount) {
    (void)node.send<bank::Deposit>("account/" + id, [amount](auto m) { m.setAmount(amount); });
    node.run();
  }
  std::int64_t balance(const std::string& id) {
    return node.ask<bank::Ask, bank::Balance>("account/" + id)->getAmount();
  }
  std::uint64_t map_size(const std::string& id) {
    return node.ask<bank::Ask, bank::Balance>("account/" + id)->getTransfers();
  }
  // Joins the ids of all pages, and compares their number with the count.
  std::string ids(actor_list_filter filter = {}, std::size_t page_size = 2) const {
    filter.kind = "account";
    if (filter.list.empty()) filter.list = "byBalance";
    if (filter.value.text().empty()) filter.value = 0;
    std::string out, after;
    do {
      const auto page = states.page(filter, page_size, after).value();
      CHECK(page.rows.size() <= page_size);
      for (const auto& one : page.rows) out += one.id;
      after = page.next;
    } while (!after.empty());
    CHECK(states.count(filter).value().count == out.size());
    return out;
  }
  std::string exported(bool state_only = false) const {
    std::string out;
    const auto write = [&out](std::string_view line) { return out.append(line) += '\n', result<void>{}; };
    CHECK(states.export_lines("account/", write, state_only).value().failed.empty());
    return out;
  }
  std::vector<change> changes() {
    std::vector<change> out;
    while (const auto one = node.take("feed")) {
      const auto headers = decode_table(headers_of(one->properties())).value();
      REQUIRE(headers.find("x-revision") != nullptr);
      out.push_back({std::string{*as_string(*headers.find("x-actor"))}, text_of(*one),
                     *as_integer(*headers.find("x-version")), *as_integer(*headers.find("x-revision")),
                     headers.find("x-forgotten") != nullptr, headers.find("x-kafka-tombstone") != nullptr});
    }
    return out;
  }
  std::string problem_of(problem_kind what) {
    for (const auto& one : node.broker().problems()) {
      if (one.what == what) return one.reason;
    }
    return "";
  }

  std::shared_ptr<const actor_kind> kind;
  test_node node;
  const stored_states states{node};
};

const actor_list_filter by_balance{.kind = "account", .list = "byBalance", .value = 0};

// Unlike a test node, it does not run before a call.
struct busy_node {
  test_node& node;
  result<std::string> control(std::string_view name, std::string_view json) const {
    return node.control(name, json);
  }
};

template <class Value>
std::string reason_of(const result<Value>& outcome) {
  return outcome ? "" : outcome.error().text;
}

}  // namespace

TEST_CASE_METHOD(bank_node, "a list has pages in both directions, with ranges", "[durable][states]") {
  const std::map<std::string, std::int64_t> all{{"a", 5},  {"b", -7}, {"c", 5},       {"d", 300},
                                                {"e", -1}, {"f", 5},  {"g", unlisted}};
  for (const auto& [id, amount] : all) deposit(id, amount);
  const auto size = GENERATE(as<std::size_t>{}, 1, 2, 100);
  CHECK(ids({}, size) == "beacfd");
  CHECK(ids({.descending = true}, size) == "dfcaeb");
  CHECK(ids({.from = 5}, size) == "acfd");
  CHECK(ids({.before = 5}, size) == "be");
  CHECK(ids({.from = -1, .before = 300, .descending = true}, size) == "fcae");
  CHECK(ids({.from = -6.5, .before = -0.0}, size) == "e");
  CHECK(ids({.from = 6, .before = 5}, size).empty());
  CHECK(ids({.list = "negative", .value = true}, size) == "be");
  CHECK(states.count({.kind = "account"}).value().count == 7);
  CHECK(states.page({.kind = "account"}).value().rows.at(6).id == "g");
  const auto page = states.page<bank::Balance>(by_balance, 1).value();
  CHECK(page.rows.at(0).sort == -7);
  CHECK(page.rows.at(0).row.getAmount() == -7);
  CHECK_FALSE(page.is_rebuilding);
}

TEST_CASE_METHOD(bank_node, "a row moves and leaves with its state, and survives restarts",
                 "[durable][states]") {
  for (const auto* const id : {"a", "b", "c", "d"}) deposit(id, 1);
  deposit("a", 1);
  CHECK(ids() == "bcda");
  (void)node.send<bank::Transfer>("account/b");
  CHECK(ids() == "cda");
  CHECK(ids({.value = 1}) == "b");
  node.crash_and_restart();
  CHECK(ids() == "cda");
  CHECK_FALSE(node.broker().context().actors->find_awake("account/a"));
  deposit("c", 0);
  deposit("d", unlisted - 1);
  CHECK(ids() == "a");
  node.restart();
  deposit("d", -unlisted);
  CHECK(ids() == "da");
  CHECK(states.count({.kind = "account"}).value().count == 3);
  CHECK(node.broker().context().store.read_entries({"/actors/account/c"}).value().empty());
}

TEST_CASE("a list takes times and fractions, and a bad entry fails the turn", "[durable][states]") {
  const std::chrono::system_clock::time_point noon{1'800'000'000'123ms};
  bank_node bank{accounts().list("odd", [noon](bank::Account::Reader account) {
    const auto balance = account.getBalance();
    return balance == 1   ? list_position{.sort = noon}
           : balance == 2 ? list_position{.sort = 0.1}
           : balance == 3 ? list_position{.sort = std::nan("")}
           : balance == 4 ? list_position{.sort = INT64_MAX}
                          : list_position{std::string(193, 'x'), 0};
  })};
  const auto put = [&bank](int balance) {
    return reason_of(
        bank.states.put<bank::Account>("account/" + std::to_string(balance), with_balance(balance)));
  };
  CHECK(put(1) + put(2) == "");
  CHECK_THAT(put(3), ContainsSubstring("the list 'odd'") && ContainsSubstring("a number"));
  CHECK_THAT(put(4), ContainsSubstring("2^53"));
  CHECK_THAT(put(5), ContainsSubstring("193 bytes"));
  bank.deposit("1", 2);
  CHECK(bank.node.state<bank::Account>("account/1")->getBalance() == 1);
  const auto page = bank.states.page({.kind = "account", .list = "odd"}).value();
  REQUIRE(page.rows.size() == 2);
  CHECK(page.rows[0].sort == 0.1);
  CHECK(page.rows[1].row == "null");
  CHECK(bank.states.count({.kind = "account", .list = "odd", .from = noon, .before = noon + 1ms})
            .value()
            .count == 1);
}

TEST_CASE_METHOD(bank_node, "a bad request for a list is explained", "[durable][states]") {
  CHECK(states.page({.kind = "none"}).error().detail == error_detail::not_found);
  CHECK_THAT(reason_of(states.page({.kind = "account", .list = "none"})),
             ContainsSubstring("no list or index"));
  CHECK_THAT(reason_of(states.page({.kind = "account", .list = "negative", .from = 1})),
             ContainsSubstring("no order"));
  CHECK_THAT(reason_of(states.page({.kind = "account", .value = "x"})), ContainsSubstring("needs a 'list'"));
  CHECK_THAT(reason_of(states.page(by_balance, 1, "?")), ContainsSubstring("'after'"));
  CHECK_FALSE(states.page(by_balance, 0));
  const auto place = [](auto) { return list_position{.sort = 0}; };
  test_node other;
  CHECK_THROWS_WITH(other.add(accounts().list("negative", place)),
                    ContainsSubstring("both an index and a list"));
  CHECK_THROWS_WITH(other.add(accounts().list("a b", place)), ContainsSubstring("the name of a list"));
}

TEST_CASE_METHOD(bank_node, "a list answers while a new version rebuilds it", "[durable][states]") {
  std::string lines;
  for (int id = 1000; id < 1600; ++id)
    lines += R"({"actor":"account/)" + std::to_string(id) + R"(","state":{"balance":1}})" + '\n';
  REQUIRE(states.import_lines(lines).value().created == 600);
  deploy(accounts_in_cents());
  const busy_node busy{node};
  const auto early = stored_states{busy}.page(by_balance, 1000).value();
  CHECK(early.is_rebuilding);
  CHECK(early.rows.size() == 600);
  const auto late = states.page<bank::Balance>(by_balance, 1000).value();
  CHECK_FALSE(late.is_rebuilding);
  REQUIRE(late.rows.size() == 600);
  CHECK(late.rows.front().row.getAmount() == 100);
}

TEST_CASE_METHOD(bank_node, "a list omits an actor whose migration throws, until a put cures it",
                 "[durable][states]") {
  deposit("a", 1);
  deposit("b", 13);
  deposit("c", 2);
  const bool is_new = GENERATE(false, true);
  const auto place = [](auto account) { return list_position{0, account.getBalance()}; };
  const actor_list_filter filter{.kind = "account", .list = is_new ? "new" : "byBalance", .value = 0};
  deploy(accounts_in_cents().list("new", place));
  node.advance(1s);
  CHECK(ids(filter) == "ac");
  CHECK(states.page(filter).value().omitted == 1);
  CHECK(states.count(filter).value().omitted == 1);
  CHECK_THAT(problem_of(problem_kind::index_incomplete), ContainsSubstring("account/b"));
  node.restart();
  deposit("b", 5);
  node.advance(1min);
  CHECK(states.page(filter).value().omitted == 1);
  CHECK_THAT(problem_of(problem_kind::index_incomplete), ContainsSubstring("unlucky"));
  CHECK(states.migrate("account/").value().failed.at(0).actor == "account/b");

  const auto stored = states.get<bank::Account>("account/b").value();
  CHECK(stored.state.getBalance() == 13);
  CHECK(stored.version == 0);
  CHECK_THAT(reason_of(states.put<bank::Account>("account/b", stored.state, {.version = 0})),
             ContainsSubstring("unlucky"));
  REQUIRE(states.put<bank::Account>("account/b", with_balance(14), {.version = 0, .if_tag = stored.tag}));
  node.advance(1s);
  CHECK(balance("b") == 1405);
  CHECK(ids(filter) == "acb");
  CHECK(problem_of(problem_kind::unable).empty());
  node.advance(6min);
  CHECK(states.page(filter).value().omitted == 0);
  CHECK(problem_of(problem_kind::index_incomplete).empty());
}

TEST_CASE("the revisions of an actor grow, and its end may be a tombstone", "[durable][states]") {
  const bool tombstones = GENERATE(false, true);
  bank_node bank{accounts_in_cents().changes_to("feed", body_format::json, {.tombstones = tombstones})};
  bank.deposit("a", 1);
  bank.deposit("a", 1);
  bank.node.crash_and_restart();
  bank.deposit("a", 0);
  bank.deposit("a", 7);
  REQUIRE(bank.states.put<bank::Account>("account/a", with_balance(8)));
  CHECK(bank.states.republish("account/").value().done == 1);
  const auto all = bank.changes();
  REQUIRE(all.size() == 6);
  for (std::size_t at = 0; at < all.size(); ++at) {
    CAPTURE(at);
    CHECK(all[at].version == 1);
    CHECK(all[at].is_forgotten == (at == 2));
    CHECK(all[at].is_tombstone == (at == 2 && tombstones));
    CHECK(all[at].body.empty() == all[at].is_tombstone);
    if (at != 0) CHECK(all[at].revision > all[at - 1].revision);
  }
  CHECK(all[5].body == R"({"balance":"8","transfers":"0"})");
}

TEST_CASE("a migration stores the current version of each state, in pages", "[durable][states]") {
  bank_node bank{account_kind("account").on<bank::Fail>([](auto&, auto) {})};
  std::string lines;
  for (int id = 1000; id < 1300; ++id)
    lines += R"({"actor":"account/)" + std::to_string(id) + R"(","state":{"balance":2}})" + '\n';
  REQUIRE(bank.states.import_lines(lines).value().created == 300);
  CHECK_THAT(reason_of(bank.states.republish("account/")), ContainsSubstring("no change feed"));
  bank.deploy(accounts_in_cents().changes_to("feed", body_format::json));
  bank.deposit("1000", 1);
  CHECK(bank.states.versions("account").value() == version_counts{{0, 299}, {1, 1}});
  CHECK(bank.states.migrate("account/100").value().done == 9);
  std::vector<std::uint64_t> progress;
  CHECK(bank.states.migrate("account/", [&](const state_report& now) { progress.push_back(now.done); })
            ->failed.empty());
  CHECK(progress == std::vector<std::uint64_t>{256, 290});
  bank.node.crash_and_restart();
  CHECK(bank.states.versions("account").value() == version_counts{{1, 300}});
  CHECK(bank.states.migrate("account/").value().done == 0);
  CHECK(bank.balance("1299") == 200);
  const auto all = bank.changes();
  REQUIRE(all.size() == 300);
  CHECK(all.back().version == 1);
  CHECK_THAT(all.back().body, ContainsSubstring("200"));
}

TEST_CASE_METHOD(bank_node, "an export has the maps and reminders, and an import restores them",
                 "[durable][states]") {
  deposit("a", 5);
  deposit("a", (std::int64_t{1} << 52) + 1);
  deposit("b", 1);
  (void)node.send<bank::Remind>("account/b", [](auto m) { m.setAfter(60'000); });
  const auto text = exported();
  CHECK_THAT(exported(/*state_only=*/true), !ContainsSubstring("bonus"));

  bank_node other;
  CHECK(other.states.import_lines(text, {.dry_run = true}).value().created == 2);
  CHECK(other.exported().empty());
  CHECK(other.states.import_lines(text).value().created == 2);
  other.node.crash_and_restart();
  CHECK(other.exported() == text);
  CHECK(other.ids() == "ba");
  other.deposit("a", 9);
  (void)other.node.send<bank::Remind>("account/a", [](auto m) { m.setAfter(1000); });
  CHECK(other.states.import_lines(text).value().skipped == 2);
  CHECK(other.states.import_lines(text, {.replace = true, .dry_run = true}).value().replaced == 2);
  CHECK(other.map_size("a") == 3);
  CHECK(other.states.import_lines(text, {.replace = true}).value().replaced == 2);
  CHECK(other.exported() == text);
  other.node.advance(2min);
  CHECK(other.map_size("a") == 2);
  CHECK(other.balance("b") == 1001);

  CHECK_THAT(other.states.import_lines(text, {.replace = true}).value().failed.at(0).reason,
             ContainsSubstring("overdue"));
  const bool fires = GENERATE(false, true);
  const auto overdue = fires ? overdue_reminders::fire : overdue_reminders::drop;
  CHECK(other.states.import_lines(text, {.replace = true, .overdue = overdue}).value().replaced == 2);
  other.node.advance(1s);
  CHECK(other.balance("b") == (fires ? 1001 : 1));
}

TEST_CASE_METHOD(bank_node, "an edit keeps the maps, and fails if the state has changed",
                 "[durable][states]") {
  CHECK(states.get<bank::Account>("account/a").error().detail == error_detail::not_found);
  deposit("a", 5);
  const auto first = states.get_json("account/a").value();
  CHECK(first.state == R"({"balance":"5","transfers":"0"})");
  CHECK_FALSE(states.get<bank::Line>("account/a"));
  const auto tag = states.put_json("account/a", "{\n\"balance\": 6}", {.if_tag = first.tag}).value();
  CHECK(tag == states.get_json("account/a").value().tag);
  CHECK(map_size("a") == 1);
  for (const auto* const name : {"account/a", "account/b"})
    CHECK(states.put<bank::Account>(name, with_balance(7), {.if_tag = first.tag}).error().detail ==
          error_detail::conflict);
  CHECK_FALSE(states.put_json("account/a", R"({},"maps":{})"));
  CHECK_FALSE(states.put_json("account/a", R"({"balanse":1})"));
  CHECK_FALSE(states.put<bank::Line>("account/a", [](auto line) { line.setText("x"); }));
  CHECK_FALSE(states.put<bank::Account>("account/a", with_balance(7), {.version = 1}));
  CHECK(balance("a") == 6);
  CHECK(states.count({.kind = "account"}).value().count == 1);
}

TEST_CASE("an import and a check read the JSON of a former struct", "[durable][states]") {
  const auto kind = accounts().schema_version(1).migrate<bank::Line>(
      0, [](auto old, auto now) { now.setBalance(std::ssize(old.getText())); });
  const std::string line = R"({"actor":"account/a","version":0,"state":{"text":"xxx"}})";
  CHECK(
      check_exported_states(line, kind).text() ==
      "the maps of 1 actor of 'account', such as account/a, were not checked: the source lacks them, or they "
      "exceed 3 MiB\nstates: 1 passed, 0 would fail\n");
  bank_node bank{kind};
  CHECK(bank.states.import_lines(line).value().created == 1);
  CHECK(bank.balance("a") == 3);
}

TEST_CASE_METHOD(bank_node, "an import reads files as people save them, and names bad lines",
                 "[durable][states]") {
  const scratch_directory folder;
  const auto saved = [&folder](const std::string& text) {
    const auto path = (folder.path() / "saved.jsonl").string();
    std::ofstream{path, std::ios::binary} << text;
    return path;
  };
  const std::string line =
      R"({"actor":"account/a","state":{"balance":1},"messages":[{"type":"Deposit","body":{"amount":2}}]})";
  std::string wide = "\xff\xfe";
  for (const char c : line + "\r\n") wide += {c, '\0'};
  for (const auto& text : {line, "\xef\xbb\xbf\r\n" + line + "\r\n\r\n", wide}) {
    CHECK(check_states(saved(text), accounts()).states.passed_count == 1);
    node.import_file(saved(text));
    CHECK(node.state<bank::Account>("account/a")->getBalance() == 3);
  }
  CHECK_THROWS_WITH(node.import_file(saved("\n{\"actor\":\"account/b\"}")), ContainsSubstring("line 2: "));
  CHECK_THROWS_WITH(node.import_file(saved("") + "x"), ContainsSubstring("No such file"));
  CHECK_THAT(reason_of(states.import_lines('[' + line + ']')), ContainsSubstring("JSON array"));
  CHECK_THAT(reason_of(states.import_lines("{\n \"actor\": 1\n}")), ContainsSubstring("pretty-printed"));
  const auto report =
      states
          .import_lines(line + "\n\nnonsense\n{\"actor\":\"none/1\",\"state\":{}}\n\"\xff\"\n" +
                        std::string(4 << 20, '1') + "\n{\"actor\":\"account/c\",\"state\":{}}")
          .value();
  CHECK(report.created == 1);
  std::string numbers;
  for (const auto& one : report.failed) numbers += std::to_string(one.line);
  CHECK(numbers == "13456");
}

flow<> idle_run(workflow& w, bank::Ask::Reader) { co_await w.sleep(1h); }

TEST_CASE_METHOD(bank_node, "runs and event-sourced actors are neither exported nor imported",
                 "[durable][states]") {
  const auto ledger =
      account_kind("ledger").on_event<bank::Deposit>([](auto, auto) {}).on<bank::Fail>([](auto&, auto) {});
  node.add(ledger, workflow_kind<bank::Ask>("run", idle_run));
  const auto ignore = [](std::string_view) { return result<void>{}; };
  for (const auto& [kind_name, words] : {std::pair{"ledger", "event-sourced"}, {"run", "workflow"}}) {
    const auto prefix = std::string{kind_name} + '/';
    CHECK_THAT(reason_of(states.export_lines(prefix, ignore)), ContainsSubstring(words));
    CHECK_THAT(reason_of(states.get_json(prefix + '1')), ContainsSubstring(words));
    CHECK_THAT(reason_of(states.put_json(prefix + '1', "{}")), ContainsSubstring(words));
  }
  const auto report = check_states(states, accounts(), ledger);
  CHECK(report.passed());
  CHECK_THAT(report.text(), ContainsSubstring("'ledger' were not checked"));
}

TEST_CASE_METHOD(bank_node, "a check runs the migrations, indexes and lists of new code",
                 "[durable][states]") {
  for (const auto* const id : {"a", "b"}) deposit(id, 13);
  deposit("c", 1);
  CHECK(check_states(states, accounts()).text().ends_with("\nstates: 3 passed, 0 would fail\n"));
  const auto report = check_states(states, accounts_in_cents());
  CHECK_FALSE(report.passed());
  CHECK_THAT(report.text(), ContainsSubstring("account/a and 1 more would fail") &&
                                ContainsSubstring("unlucky") && ContainsSubstring("1 passed, 2 would fail"));
  const auto text = exported();
  const auto checked = [&text](const auto& code) { return check_exported_states(text, code).text(); };
  CHECK_THAT(checked(accounts().list("big", [](auto) { return list_position{.sort = INT64_MAX}; })),
             ContainsSubstring("the list 'big' returned an integer beyond"));
  CHECK_THAT(checked(accounts().index("bad", [](auto) -> int { throw std::runtime_error{"no"}; })),
             ContainsSubstring("the index 'bad' threw"));
  CHECK_THAT(checked(durable<bank::Balance>("account")),
             ContainsSubstring("and 2 more passed with a warning") && ContainsSubstring("balance"));
  CHECK_THAT(checked(account_kind("other")), ContainsSubstring("no kind 'account'"));
  CHECK_FALSE(check_exported_states("", accounts()).passed());
  CHECK_THAT(check_exported_states(text + "{\n", accounts()).text(), ContainsSubstring("line 4 would fail"));
}

TEST_CASE_METHOD(bank_node, "a check names the stored maps, and fails for an unreadable value",
                 "[durable][states]") {
  for (const auto* const id : {"a", "b"}) deposit(id, 1);
  deposit("a", 2);
  const auto renamed = account_kind("account").on<bank::Deposit>(
      [](account_turn& t, auto) { (void)t.map<bank::Line>("payments").get("1"); });
  for (const auto& report : {check_states(states, renamed), check_exported_states(exported(), renamed)}) {
    CHECK(report.passed());
    CHECK_THAT(report.text(), ContainsSubstring("the map 'deposits' has entries in 2 actors of 'account'") &&
                                  ContainsSubstring("name and the type of its values were not checked"));
  }
  CHECK_THAT(check_exported_states(exported(/*state_only=*/true), renamed).text(),
             ContainsSubstring("the maps of 2 actors of 'account', such as account/a, were not checked"));
  const auto checked = [&renamed](const std::string& maps) {
    return check_exported_states(R"({"actor":"account/a","state":{},)" + maps + '}', renamed).text();
  };
  CHECK(checked(R"("maps":{})") == "states: 1 passed, 0 would fail\n");
  CHECK_THAT(checked(R"("maps":{"deposits":{"1":{"amount":1}}})"),
             ContainsSubstring("account/a would fail: the map 'deposits' contains JSON"));
  CHECK_THAT(checked(R"("mapBytes":{"deposits":{"1":"/////w=="}})"),
             ContainsSubstring("account/a would fail: a value of the map 'deposits' "));
}

TEST_CASE("a check reads the state of an actor whose maps are too large", "[durable][states]") {
  bank_node bank{accounts().on<bank::Line>([](account_turn& t, auto) {
    const std::string text(std::size_t{100} << 10U, 'x');
    for (int key = 0; key < 32; ++key)
      t.map<bank::Line>("lines").put(std::to_string(key), [&text](auto line) { line.setText(text); });
  })};
  bank.deposit("a", 13);
  bank.deposit("ab", 1);
  (void)bank.node.send<bank::Line>("account/a", [](auto) {});
  bank.node.run();
  CHECK_THAT(check_states(bank.states, accounts()).text(),
             ContainsSubstring("the maps of 1 actor of 'account', such as account/a, were not checked") &&
                 ContainsSubstring("states: 2 passed, 0 would fail"));
  CHECK_THAT(check_states(bank.states, accounts_in_cents()).text(),
             ContainsSubstring("unlucky") && ContainsSubstring("states: 1 passed, 1 would fail"));
}

TEST_CASE_METHOD(bank_node, "the check of a program takes runs and states from one source",
                 "[durable][states]") {
  const auto runs = workflow_kind<bank::Ask>("run", idle_run);
  node.add(runs);
  deposit("a", 13);
  REQUIRE(node.start_run<bank::Ask>("run/1"));
  const auto of_runs = node.export_run("run/1").value(), of_states = exported();
  const auto check = [](const std::string& text, const auto&... parts) {
    return detail::check_export(text, detail::collect(parts...), detail::check_scope::both);
  };
  const std::string one_run = "1 passed, 0 would stop, 0 not checked\n";
  CHECK(check(of_runs, accounts(), runs).text() == one_run);
  CHECK(check(of_runs + of_states, accounts(), runs)
            .text()
            .ends_with("\nstates: 1 passed, 0 would fail\n" + one_run));
  CHECK_FALSE(check(of_states + of_runs, accounts_in_cents(), runs).passed());
  CHECK(check(of_states, accounts()).passed());
  CHECK_THAT(check(of_states, accounts(), runs).text(), ContainsSubstring("the open runs were not checked"));
  CHECK_FALSE(check("", accounts(), runs).passed());
  CHECK_FALSE(check(of_runs, accounts()).passed());
}

}  // namespace stored_states_test
