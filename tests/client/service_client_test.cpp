#include "posthorn/client.hpp"

#include "bank.capnp.h"
#include "gateway/amqp091/server.hpp"
#include "gateway/worker/gateway.hpp"
#include "posthorn/deploy_check.hpp"
#include "posthorn/listen.hpp"
#include "posthorn/node.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/stored_states.hpp"
#include "posthorn/tokens.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <thread>

namespace service_client_test {

using namespace posthorn;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;

namespace {

// An account replies to a `Line` only at its next `Announce`.
constexpr actor_handle<bank::Balance(bank::Deposit), bank::Balance(bank::Ask), bank::Balance(bank::Line),
                       void(bank::Announce)>
    account{"account"};
// A loan waits for an update, and then for a signal.
constexpr workflow_handle<bank::Balance(bank::Deposit), bank::Line(bank::Transfer), void(bank::Announce)>
    loan{"loan"};

auto amount(std::int64_t value) {
  return [value](auto message) { message.setAmount(value); };
}

flow<bank::Balance> lend(workflow& w, bank::Deposit::Reader input) {
  w.set_attribute("size", "small");
  const auto asked = co_await w.update<bank::Transfer, bank::Line>();
  asked.reply([](auto line) { line.setText("accepted"); });
  const auto approved = co_await w.signal<bank::Announce>();
  if (!approved) co_return w.fail(approved.reason());
  co_return amount(input.getAmount() + asked->getAmount());
}

service bank_service() {
  using notes_turn = turn<bank::Notes>;
  const auto balance_of = [](auto notes) { return amount(std::ssize(notes.getText())); };
  const auto add = [](notes_turn& t, std::size_t count) {
    t.state().setText(std::string{t.state().getText().cStr()} + std::string(count, 'x'));
  };
  return service("bank").with(
      durable<bank::Notes>("account")
          .on<bank::Deposit>([add, balance_of](notes_turn& t, bank::Deposit::Reader deposit) {
            if (deposit.getAmount() < 0) return t.reject("no debts");
            add(t, static_cast<std::size_t>(deposit.getAmount()));
            t.reply<bank::Balance>(balance_of(t.state()));
          })
          .on<bank::Line>([add](notes_turn& t, bank::Line::Reader) {
            add(t, 1);
            t.state().setCaller(t.defer());
          })
          .on<bank::Announce>([balance_of](notes_turn& t, bank::Announce::Reader) {
            t.reply<bank::Balance>(t.state().getCaller().cStr(), balance_of(t.state()));
          })
          .query<bank::Ask>([](view<bank::Notes> v, bank::Ask::Reader, bank::Balance::Builder out) {
            out.setAmount(std::ssize(v.state().getText()));
          })
          .index("balance", [](bank::Notes::Reader notes) { return notes.getText().size(); })
          .list("bySize",
                [](bank::Notes::Reader notes, bank::Line::Builder row) {
                  row.setText("row");
                  return list_position{.sort = notes.getText().size()};
                }),
      workflow_kind<bank::Deposit, bank::Balance>("loan", lend)
          .update<bank::Transfer, bank::Line>()
          .signals<bank::Announce>());
}

struct a_node {
  explicit a_node(bool has_service = true) { start(has_service); }
  ~a_node() { stop(); }

  void start(bool has_service = true) {
    running = node::start({.data_directory = directory.path(), .map_size = 64 << 20, .threads = 1}).value();
    if (has_service) REQUIRE(running->add(bank_service()));
    amqp091::server_settings settings;
    settings.host = "127.0.0.1";
    settings.port = port;
    settings.threads = 1;
    settings.protocols = {
        {.gateway = worker_gateway::make_gateway({}), .web_listen = {gateway::listen_mode::shared}}};
    server = amqp091::server::listen(running->broker(), settings).value();
    port = server->port();
  }
  void stop() {
    if (server) server->stop(1s);
    server.reset();
    running.reset();
  }
  [[nodiscard]] std::string url() const { return "ws://127.0.0.1:" + std::to_string(port); }
  [[nodiscard]] service_client connect(client_settings settings = {}) const {
    if (settings.url.empty()) settings.url = url();
    settings.log = [](const std::string&) {};
    return service_client::connect(settings).value();
  }

  scratch_directory directory;
  std::uint16_t port = 0;
  std::unique_ptr<node> running;
  std::unique_ptr<amqp091::server> server;
};

template <class Value>
bool fails(const result<Value>& outcome, errc code, error_detail detail = error_detail::none) {
  if (!outcome) UNSCOPED_INFO(outcome.error().text);
  return !outcome && outcome.error().code == code && outcome.error().detail == detail;
}

void finish_loan(const service_client& client) {
  const auto run = client.start(loan["1"], amount(5)).value();
  CHECK(run.is_new());
  const auto line = *run.update<bank::Transfer>(amount(2));
  REQUIRE(run.signal<bank::Announce>());
  CHECK(run.result().value().getAmount() == 7);
  CHECK(line.getText() == "accepted");
}

}  // namespace

TEST_CASE("a client has hooks and delays", "[service_client]") {
  a_node bank;
  std::string seen;
  const auto note = [&seen](hook_info& info) -> hook_end {
    if (info.actor == "loan/3") throw std::runtime_error{"not this one"};
    seen += info.actor + ' ' + info.name;
    return [&seen](std::string_view failure) { seen += failure.empty() ? ". " : "! "; };
  };
  const auto client = bank.connect({.hooks = {note}});
  const auto run = client.start(loan["1"], amount(5), {.delay = 1h}).value();
  CHECK(run.describe().value().begins_at.has_value());
  CHECK(fails(client.run(loan["2"]).cancel(), errc::refused, error_detail::not_found));
  CHECK(fails(client.start(loan["3"], amount(5)), errc::refused));
  CHECK(fails(run.cancel("", {.delay = 1h}), errc::refused));
  CHECK(seen == "loan/1 posthorn.start. loan/1 posthorn.steps. loan/2 posthorn.cancel! ");
}

TEST_CASE("a client calls actors by handles and by names", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  const auto first = *client.call<bank::Deposit>(account["anna"], amount(2));
  REQUIRE(client.send<bank::Deposit>(account["anna"], amount(3)));
  REQUIRE(client.send<bank::Deposit>("account/anna", amount(1)));
  CHECK(client.call<bank::Ask, bank::Balance>("account/anna").value().getAmount() == 6);
  CHECK(client.call<bank::Announce>(account["anna"]));
  CHECK(client.call_json("account/anna", "Ask", "{}").value() == R"({"amount":"6","transfers":"0"})");
  CHECK(client.call<bank::Ask, bank::Balance>("account/bob", {}, {.type = "Deposit"}));
  CHECK(fails(client.call<bank::Fail, void>("account/anna"), errc::refused, error_detail::rejected));
  CHECK(first.getAmount() == 2);
  CHECK(client.find(account.name()).where("balance", 6).page(10).value() ==
        std::vector<std::string>{"account/anna"});

  REQUIRE(bank.running->declare_queue("seen"));
  REQUIRE(client.publish<bank::Ask>("", "seen"));
  CHECK(bank.running->take("seen").value() != nullptr);
}

TEST_CASE("threads share a client", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  const auto deposit = [&client] {
    std::vector<std::future<client_result<bank::Balance>>> open;
    while (open.size() < 50) open.push_back(client.call_later<bank::Deposit>(account[1], amount(1)));
    return std::ranges::all_of(open, [](auto& one) { return one.get().has_value(); });
  };
  auto other = std::async(std::launch::async, deposit);
  CHECK(deposit());
  CHECK(other.get());
  CHECK(client.call<bank::Ask>(account[1]).value().getAmount() == 100);
}

TEST_CASE("the errors of a client say what has become of a call", "[service_client]") {
  using enum error_detail;
  a_node bank;
  const auto client = bank.connect();
  const auto debt = client.call<bank::Deposit>(account["a"], amount(-1));
  REQUIRE(fails(debt, errc::refused, rejected));
  CHECK(debt.error().text == "no debts");
  CHECK(fails(client.call<bank::Ask, void>("nothing/a"), errc::refused, not_found));
  CHECK(fails(client.run(loan["none"]).result(), errc::refused, not_found));
  CHECK(fails(client.run(loan["none"]).describe(), errc::refused, not_found));
  CHECK(fails(client.call<bank::Line>(account["a"], {}, {.within = 20ms}), errc::unreachable, timeout));
  CHECK(fails(client.call<bank::Deposit>(account["a"], {}, {.deadline = 0ms}), errc::overloaded, dropped));
  CHECK(fails(client.call<bank::Deposit, bank::Line>("account/a"), errc::corrupted));
  CHECK(fails(client.call<bank::Announce, bank::Line>("account/b"), errc::corrupted));
  REQUIRE(client.call<bank::Deposit>(account["a"], amount(1), {.key = "k"}));
  CHECK(fails(client.call<bank::Deposit>(account["a"], amount(2), {.key = "k"}), errc::refused, conflict));
}

TEST_CASE("a client refuses an option or a name that it cannot apply", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  const std::vector<client_options> invalid{{.reuse = id_reuse::join},
                                            {.key = std::string(201, 'k')},
                                            {.key = "\xff"},
                                            {.within = 0s},
                                            {.deadline = 1s}};
  for (const auto& options : invalid)
    CHECK(fails(client.send<bank::Line>(account["a"], {}, options), errc::refused));
  CHECK(fails(client.send<bank::Line>(account[std::string(255, 'a')]), errc::refused));
  CHECK(fails(client.call_json("account/a", "Line", "{"), errc::refused));
  CHECK(fails(client.call_json("account/a", "Line", std::string((16 << 20) + 1, '1')), errc::refused));
  CHECK(fails(client.publish<bank::Line>("", "a", {}, {.key = "k"}), errc::refused));
  CHECK(fails(client.start(loan["a"], {}, {.type = "Other"}), errc::refused));
  CHECK(fails(client.run("loan").cancel(), errc::refused));
  CHECK(client.find(account.name()).page(10).value().empty());
}

TEST_CASE("an actor handles a call once across a restart of the node", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  const auto deposit = [&] { return client.call<bank::Deposit>(account["a"], amount(10), {.key = "k"}); };
  auto open = client.call_later<bank::Line>(account["a"]);
  CHECK(deposit().value().getAmount() == 11);
  bank.stop();
  CHECK(fails(client.call<bank::Ask>(account["a"], {}, {.within = 20ms}), errc::unreachable,
              error_detail::timeout));
  auto waiting = client.send_later<bank::Deposit>(account["a"], amount(100));
  bank.start();
  CHECK(waiting.get());
  CHECK(deposit().value().getAmount() == 11);
  REQUIRE(client.send<bank::Announce>(account["a"]));
  CHECK(open.get().value().getAmount() == 111);
}

TEST_CASE("a client starts runs, and uses their handles", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  finish_loan(client);
  CHECK_FALSE(client.start(loan["1"], amount(5)).value().is_new());
  CHECK(fails(client.start(loan["1"], amount(6), {.reuse = id_reuse::refuse}), errc::refused,
              error_detail::rejected));
  const auto ended = client.run<bank::Balance>("loan/1");
  CHECK(ended.result().value().getAmount() == 7);
  CHECK(ended.result_json().value().find("7") != std::string::npos);
  const auto described = ended.describe().value();
  CHECK(described.state == "completed");
  CHECK(described.attributes.at("size") == "small");
  CHECK(described.ended_at >= described.started_at);
  CHECK(ended.export_history().value().find("loan/1") != std::string::npos);

  const auto second = client.signal_with_start<bank::Announce>(loan["2"], amount(1)).value();
  CHECK(fails(second.result({.within = 20ms}), errc::unreachable, error_detail::timeout));
  CHECK(client.update_with_start<bank::Transfer>(loan["2"], amount(1), amount(3)).value().getText() ==
        "accepted");
  CHECK(second.result().value().getAmount() == 4);

  const auto third = client.start<bank::Deposit>("loan/3").value();
  REQUIRE(third.update<bank::Transfer, bank::Line>());
  REQUIRE(third.cancel("too late"));
  CHECK(fails(third.result(), errc::refused, error_detail::rejected));
  CHECK(third.describe().value().failure == "the run was cancelled: too late");
  CHECK(fails(third.retry(), errc::refused, error_detail::rejected));
  const auto plan = third.plan_reset(1).value();
  CHECK(fails(second.reset(plan), errc::refused));
  CHECK(third.reset(plan));
  CHECK(fails(third.skip(), errc::refused, error_detail::rejected));
  REQUIRE(third.terminate());
  CHECK(third.describe().value().state == "terminated");
}

TEST_CASE("a client lists, edits and checks stored states", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  const stored_states states{client};
  REQUIRE(client.call<bank::Deposit>(account["anna"], amount(2)));
  const auto stored = states.get<bank::Notes>("account/anna").value();
  CHECK(stored.state.getText() == "xx");
  REQUIRE(states.put_json("account/anna", R"({"text": "xxx"})", {.if_tag = stored.tag}));
  CHECK(fails(states.put<bank::Notes>("account/anna", stored.state, {.if_tag = stored.tag}), errc::refused,
              error_detail::conflict));
  CHECK(fails(states.get_json("account/ben"), errc::refused, error_detail::not_found));
  const auto page = states.page<bank::Line>({.kind = "account", .list = "bySize"}).value();
  CHECK(page.rows.at(0).sort == 3);
  CHECK(page.rows.at(0).row.getText() == "row");
  CHECK(stored_states{*bank.running}.count({.kind = "account"}).value().count == 1);
  CHECK(check_states(states, bank_service(), durable<bank::Notes>("new")).text() ==
        "states: 1 passed, 0 would fail\n");
}

TEST_CASE("a client manages searches, jobs, schedules and limits", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  const auto run = client.start(loan["1"]).value();
  const run_filter small{.workflow = "loan", .attributes = {{"size", "small"}}};
  CHECK(run_search{client}.page(small).value().runs.at(0).name == "loan/1");
  REQUIRE(run_jobs{client}.cancel(small));
  CHECK(fails(run.result(), errc::refused, error_detail::rejected));

  const schedules all{client};
  REQUIRE(all.set("yearly", schedule{"0 0 1 1 *"}.paused().start<bank::Deposit>("loan")));
  CHECK(all.run_now("yearly").value().is_manual);
  CHECK(all.list().value().size() == 1);
  REQUIRE(all.remove("yearly"));
  CHECK(fails(all.get("yearly"), errc::refused, error_detail::not_found));

  const call_limits limits{client};
  REQUIRE(limits.set("card", {.at_once = 5}));
  CHECK(limits.get("card").value().limit.at_once == 5);
}

TEST_CASE("a client calls the kinds of a C++ worker", "[service_client]") {
  a_node bank{/*has_service=*/false};
  std::promise<void> serving;
  std::once_flag once;
  const std::jthread worker{[&](const std::stop_token& stop) {
    const auto log = [&](const std::string&) { std::call_once(once, [&] { serving.set_value(); }); };
    serve(
        {.url = bank.url(), .release = "1", .threads = 1, .handles_signals = false, .stop = stop, .log = log},
        bank_service())
        .value();
  }};
  serving.get_future().wait();
  const auto client = bank.connect({.from_worker = true});
  CHECK(client.call<bank::Deposit>(account["a"], amount(2)).value().getAmount() == 2);
  finish_loan(client);

  const stored_states states{client};
  REQUIRE(states.put<bank::Notes>("account/b", [](auto notes) { notes.setText("x"); }));
  REQUIRE(states.put_json("account/a", R"({"text": "xxx"})"));
  CHECK(client.call<bank::Ask>(account["a"]).value().getAmount() == 3);
  CHECK_FALSE(states.put<bank::Line>("account/b", [](auto line) { line.setText("x"); }));
  CHECK(states.get<bank::Notes>("account/b").value().state.getText() == "x");
  const auto page = states.page<bank::Line>({.kind = "account", .list = "bySize"}).value();
  REQUIRE(page.rows.size() == 2);
  CHECK(page.rows[0].id == "b");
  CHECK(page.rows[1].sort == 3);
  CHECK(page.rows[1].row.getText() == "row");
}

TEST_CASE("a check reads the runs and states of a node over HTTP", "[service_client]") {
  a_node bank;
  const auto client = bank.connect();
  REQUIRE(client.call<bank::Deposit>(account["anna"], amount(2)));
  REQUIRE(client.start(loan["1"]));
  const auto door = listen_for_http(*bank.running, {.host = "127.0.0.1", .port = 0}).value();
  const auto url = "http://127.0.0.1:" + std::to_string(door->port());
  const auto program = detail::collect(bank_service(), durable<bank::Notes>("new"));
  CHECK(detail::check_source(url, program, detail::check_scope::both).text() ==
        "states: 1 passed, 0 would fail\n1 passed, 0 would stop, 0 not checked\n");
  const auto broken =
      durable<bank::Notes>("account").index("long", [](auto) { return std::string(201, 'x'); });
  CHECK(check_states(url, broken).states.failed_count == 1);
  const auto elsewhere = check_states(url + "/elsewhere", bank_service());
  CHECK_FALSE(elsewhere.passed());
  CHECK(elsewhere.states.left_out.size() == 1);
}

TEST_CASE("a client tries its URLs in order, and reports a wrong login or setting", "[service_client]") {
  a_node bank;
  const auto not_a_node = bank.url() + "/other";
  CHECK(bank.connect({.url = not_a_node + ',' + bank.url()}).call<bank::Deposit>(account["a"]));
  const auto quiet = [](const std::string&) {};
  CHECK(fails(service_client::connect({.url = not_a_node, .connect_timeout = 20ms, .log = quiet}),
              errc::unreachable));
  CHECK(fails(service_client::connect({.url = bank.url(), .open_calls_max = 0}), errc::refused));
  CHECK(fails(service_client::connect({.url = bank.url(), .tls = {.ca = "ca.pem"}}), errc::refused));

  const auto wrong = service_client::connect({.url = bank.url(), .user = "guest", .password = "sesame"});
  REQUIRE(fails(wrong, errc::refused, error_detail::forbidden));
  CHECK(wrong.error().text.find("sesame") == std::string::npos);
  const auto late = bank.connect({.user = "guest", .password = "sesame", .connect_timeout = 0s});
  CHECK(fails(late.call<bank::Ask>(account["a"]), errc::refused, error_detail::forbidden));
}

TEST_CASE("closing a client ends its open calls", "[service_client]") {
  a_node bank;
  const auto client = bank.connect({.open_calls_max = 1});
  auto open = client.call_later<bank::Line>(account["a"]);
  CHECK(fails(client.call<bank::Ask>(account["a"]), errc::overloaded));
  client.close();
  CHECK(fails(open.get(), errc::unreachable, error_detail::closed));
  CHECK(fails(client.call<bank::Ask>(account["a"]), errc::refused, error_detail::closed));

  auto abandoned = bank.connect().call_later<bank::Line>(account["b"]);
  CHECK(fails(abandoned.get(), errc::unreachable, error_detail::closed));
}

namespace {

using FolderAsk = bank::Folder::Ask;

constexpr workflow_handle<bank::Line(bank::Deposit), void(bank::Ask)> outer{"outer"};
constexpr workflow_handle<bank::Line(bank::Deposit), void(FolderAsk)> inner{"inner"};
constexpr workflow_handle<bank::Line(bank::Deposit), void(bank::Ask), void(FolderAsk)> both{"both"};

auto line_of(const char* text) {
  return [text](auto line) { line.setText(text); };
}

flow<bank::Line> name_signal(workflow& w, bank::Deposit::Reader) {
  auto first = w.signal<bank::Ask>();
  auto second = w.signal<FolderAsk>();
  const auto index = co_await w.any(first, second);
  co_return line_of(index == 0 ? "outer" : "inner");
}

flow<bank::Line> cut_result(workflow& w, bank::Deposit::Reader) {
  const auto go = co_await w.signal<bank::Announce>();
  if (!go) co_return w.fail(go.reason());
  co_return line_of("M\xc3");
}

service names_service() {
  using notes_turn = turn<bank::Notes>;
  return service("names").with(
      durable<bank::Notes>("desk")
          .on<bank::Ask>([](notes_turn& t, bank::Ask::Reader) { t.reply<bank::Line>(line_of("outer")); })
          .on<FolderAsk>([](notes_turn& t, FolderAsk::Reader) { t.reply<bank::Line>(line_of("inner")); })
          .on<bank::Deposit>([](notes_turn& t, bank::Deposit::Reader) { t.state().setText("M\xc3"); }),
      workflow_kind(outer, name_signal), workflow_kind(inner, name_signal), workflow_kind(both, name_signal),
      workflow_kind<bank::Deposit, bank::Line>("cut", cut_result));
}

// The node or a worker runs the service.
struct names_node : a_node {
  explicit names_node(bool in_worker) : a_node{/*has_service=*/false} {
    if (in_worker) {
      worker = std::jthread{[this](const std::stop_token& stop) {
        const auto log = [this](const std::string&) {
          std::call_once(once, [this] { serving.set_value(); });
        };
        serve(
            {.url = url(), .release = "1", .threads = 1, .handles_signals = false, .stop = stop, .log = log},
            names_service())
            .value();
      }};
      serving.get_future().wait();
    } else {
      REQUIRE(running->add(names_service()));
    }
  }

  std::promise<void> serving;
  std::once_flag once;
  std::jthread worker;
};

template <class Value>
std::string error_text_of(const result<Value>& outcome) {
  return outcome ? "" : outcome.error().text;
}

}  // namespace

TEST_CASE("structs with the same name are not confused", "[service_client]") {
  names_node names{GENERATE(false, true)};
  const auto client = names.connect();
  CHECK(client.call<bank::Ask, bank::Line>("desk/1").value().getText() == "outer");
  CHECK(client.call<FolderAsk, bank::Line>("desk/1").value().getText() == "inner");
  CHECK(client.call_json("desk/1", type_of<bank::Ask>(), "{}").value() == R"({"text":"outer"})");

  const auto first = client.start(both["1"]).value(), second = client.start(both["2"]).value();
  for (const auto* const to : {"desk/1", "both/1"}) {
    const auto why = error_text_of(client.call_json(to, "Ask", "{}"));
    CHECK_THAT(why, ContainsSubstring(type_of<bank::Ask>()) && ContainsSubstring(type_of<FolderAsk>()));
  }
  REQUIRE(first.signal<bank::Ask>());
  REQUIRE(second.signal<FolderAsk>());
  CHECK(first.result().value().getText() == "outer");
  CHECK(second.result().value().getText() == "inner");

  CHECK_THAT(error_text_of(client.signal_with_start<bank::Ask>(both["3"], amount(1), [](auto) {})),
             ContainsSubstring("several messages"));
  const auto third =
      client.signal_with_start<bank::Ask>(both["3"], amount(1), [](auto) {}, {.type = type_of<bank::Ask>()});
  CHECK(third.value().result().value().getText() == "outer");
}

TEST_CASE("a token for a struct allows no other struct of that name", "[service_client]") {
  names_node names{GENERATE(false, true)};
  const auto issuer = names.connect();
  const auto holder_of = [&](const allow_rule& rule) {
    const auto token = token_issuer{issuer}.create({.subject = "anna", .allow = {rule}}).value().token;
    return names.connect({.token = [token] { return token; }});
  };
  const auto is_forbidden = [](const auto& outcome) {
    return fails(outcome, errc::refused, error_detail::forbidden);
  };
  const auto desk = allow_rule::actor("desk/1");

  const auto by_id = holder_of(desk.handlers<FolderAsk>());
  CHECK(by_id.call<FolderAsk, bank::Line>("desk/1").value().getText() == "inner");
  CHECK(is_forbidden(by_id.call<bank::Ask, bank::Line>("desk/1")));
  CHECK(is_forbidden(by_id.call_json("desk/1", type_of<bank::Ask>(), "{}")));

  const auto by_name = holder_of(desk.handlers({"Ask", "Deposit"}));
  CHECK(is_forbidden(by_name.call<FolderAsk, bank::Line>("desk/1")));
  CHECK(is_forbidden(by_name.call<bank::Ask, bank::Line>("desk/1")));
  CHECK(by_name.call<bank::Deposit, void>("desk/1"));

  const auto run = holder_of(allow_rule::actor(both["1"]).handlers<bank::Deposit, FolderAsk>().result())
                       .start(both["1"])
                       .value();
  CHECK(is_forbidden(run.signal<bank::Ask>()));
  REQUIRE(run.signal<FolderAsk>());
  CHECK(run.result().value().getText() == "inner");
}

TEST_CASE("the name of a signal means the struct that the workflow's handle lists", "[service_client]") {
  names_node names{GENERATE(false, true)};
  const auto client = names.connect();
  const auto first = client.start(outer["1"]).value();
  const auto second = client.start(inner["1"]).value();
  REQUIRE(first.signal<bank::Ask>({}, {.type = "Ask"}));
  REQUIRE(second.signal<FolderAsk>({}, {.type = "Ask"}));
  CHECK(first.result().value().getText() == "outer");
  CHECK(second.result().value().getText() == "inner");
}

TEST_CASE("a text that is not UTF-8 never becomes JSON", "[service_client]") {
  names_node names{GENERATE(false, true)};
  const auto client = names.connect();
  CHECK_THAT(error_text_of(client.send<bank::Line>("desk/1", line_of("M\xc3"))),
             ContainsSubstring("not UTF-8"));

  const auto run = client.start<bank::Deposit, bank::Line>("cut/1").value();
  auto waiting = run.result_later();
  REQUIRE(run.signal<bank::Announce>());
  CHECK_THAT(error_text_of(waiting.get()), ContainsSubstring("not UTF-8"));
  CHECK(run.describe().value().state == "completed");

  REQUIRE(client.call<bank::Deposit, void>("desk/1"));
  std::string exported;
  const stored_states states{client};
  REQUIRE(states.export_lines("desk/", [&exported](std::string_view line) -> result<void> {
    exported = line;
    return {};
  }));
  CHECK_THAT(exported, ContainsSubstring("stateBytes"));
}

TEST_CASE("a run lists its queued signals", "[service_client]") {
  names_node names{/*in_worker=*/false};
  const auto run = names.connect().start<bank::Deposit, bank::Line>("outer/1").value();
  REQUIRE(run.signal<bank::Announce>([](auto signal) { signal.setKey("early"); }));
  CHECK_THAT(run.describe().value().json,
             ContainsSubstring(R"("first_queued_signals":[{"type":"Announce","body":{"key":"early"}}])"));
}

}  // namespace service_client_test
