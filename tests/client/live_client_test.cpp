// Users, call tokens, watches and outputs through a real client. The kinds run in the node, or in a C++ worker.
#include "bank.capnp.h"
#include "gateway/amqp091/server.hpp"
#include "gateway/worker/gateway.hpp"
#include "posthorn/posthorn.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/stored_states.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <semaphore>
#include <thread>

namespace live_client_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

// `Line` says something, `Ask` returns all that was said, `Script` returns the caller, and `Announce` defers its reply
// until a `Fail`.
constexpr actor_handle<bank::Line(bank::Line), bank::Line(bank::Ask), bank::Line(bank::Script),
                       bank::Line(bank::Announce), void(bank::Fail)>
    room{"room"};
constexpr workflow_handle<bank::Line(bank::Deposit), void(bank::Announce), bank::Line(bank::Transfer)> answer{
    "answer"};
constexpr output_handle<bank::Line> lines{"lines"};
constexpr output_handle<std::string> text{"text"};
constexpr auto patience = 30s;

auto saying(std::string words) {
  return [words = std::move(words)](bank::Line::Builder out) { out.setText(words); };
}

std::string name_of(const std::optional<calling_user>& user) {
  return user ? user->subject + '/' + user->via + '/' + user->issuer + '/' + user->claims : "nobody";
}

std::counting_semaphore<> may_fail{0};

// Each first attempt writes, and fails when the test has read that value.
void stream(activity_call& call, const std::string& word) {
  call.write(text, call.attempts() == 0 ? "wrong" : word);
  if (call.attempts() != 0) return;
  (void)may_fail.try_acquire_for(patience);
  throw std::runtime_error{"once more"};
}

flow<bank::Line> give_answer(workflow& w, bank::Deposit::Reader) {
  w.write(text, "code");
  w.report<bank::Line>(saying("waiting"));
  const auto approved = co_await w.signal<bank::Announce>();
  co_await w.step("stream", [](activity_call& call) { stream(call, "step"); });
  // The result has the type of the run's query, and must still end the step.
  const auto called = co_await w.call<bank::Ask, bank::Ask>("model");
  if (!called) co_return w.fail(called.reason());
  const auto asked = co_await w.update<bank::Transfer, bank::Line>();
  asked.reply(saying(name_of(asked.user())));
  w.report<bank::Line>(saying("done"));
  co_return saying(name_of(w.user()) + ' ' + name_of(approved.user()));
}

service chat() {
  using room_turn = turn<bank::Notes>;
  using room_view = view<bank::Notes>;
  return service("chat").with(
      durable<bank::Notes>("room")
          .output(lines)
          .on<bank::Line>([](room_turn& t, bank::Line::Reader line) {
            t.write(lines, line);
            if (line.getText() == "rude") return t.reject("be polite");
            t.state().setText(std::string{t.state().getText().cStr()} + line.getText().cStr());
            t.reply<bank::Line>(saying(name_of(t.user())));
          })
          .on<bank::Announce>([](room_turn& t, bank::Announce::Reader) { t.state().setCaller(t.defer()); })
          .on<bank::Fail>([](room_turn& t, bank::Fail::Reader) {
            t.reply_error(t.state().getCaller().cStr(), "not today");
          })
          .query<bank::Ask>([](room_view v, bank::Ask::Reader, bank::Line::Builder out) {
            if (v.state().getText() == "secret") throw std::runtime_error{"the secret"};
            out.setText(v.state().getText());
          })
          .query<bank::Script>([](room_view v, bank::Script::Reader, bank::Line::Builder out) {
            out.setText(name_of(v.user()));
          })
          .index("said", [](bank::Notes::Reader notes) { return std::string{notes.getText().cStr()}; }),
      workflow_kind(answer, give_answer).output(text).query<bank::Ask, bank::Line>(),
      activity<bank::Ask, bank::Ask>("model", [](activity_call& call, bank::Ask::Reader, bank::Ask::Builder) {
        stream(call, "activity");
      }));
}

struct a_chat {
  explicit a_chat(bool in_worker = false, const service& what = chat())
      : is_in_worker{in_worker}, served{what} {
    start();
    if (in_worker) start_worker();
  }
  ~a_chat() {
    worker = {};
    stop();
  }

  void start() {
    running = node::start({.data_directory = directory.path(), .map_size = 64 << 20, .threads = 1}).value();
    if (!is_in_worker) REQUIRE(running->add(served));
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
  void start_worker() {
    const auto serving = std::make_shared<std::promise<void>>();
    worker = std::jthread{[this, serving, at = url()](const std::stop_token& stop) {
      std::once_flag once;
      const auto log = [&](const std::string&) { std::call_once(once, [&] { serving->set_value(); }); };
      serve({.url = at, .release = "1", .threads = 1, .handles_signals = false, .stop = stop, .log = log},
            served)
          .value();
    }};
    serving->get_future().wait();
  }
  [[nodiscard]] std::string url() const { return "ws://127.0.0.1:" + std::to_string(port); }
  [[nodiscard]] service_client connect(std::function<std::string()> token = {}) const {
    return service_client::connect(
               {.url = url(), .token = std::move(token), .log = [](const std::string&) {}})
        .value();
  }
  [[nodiscard]] service_client connect_as(const token_options& options) const {
    const auto issuer = connect();
    return connect([token = token_issuer{issuer}.create(options).value().token] { return token; });
  }

  const bool is_in_worker;
  const service served;
  scratch_directory directory;
  std::uint16_t port = 0;
  std::unique_ptr<node> running;
  std::unique_ptr<amqp091::server> server;
  std::jthread worker;
};

template <class Value>
bool fails(const result<Value>& outcome, errc code, error_detail detail = error_detail::none) {
  if (!outcome) UNSCOPED_INFO(outcome.error().text);
  return !outcome && outcome.error().code == code && outcome.error().detail == detail;
}

// Skips the notices that a slow machine causes.
watch_update<bank::Line> next_result(query_watch<bank::Line>& watch) {
  for (int count = 0; count < 20; ++count) {
    auto update = watch.next(patience).value();
    if (!update.is_stale) return update;
  }
  throw std::runtime_error{"the watch stays stale"};
}

std::string next_text(query_watch<bank::Line>& watch) { return next_result(watch).value.value().getText(); }

std::string next_line(output_reader<bank::Line>& reader) {
  return reader.next(patience).value().value.value().getText();
}

std::vector<std::string> values_to_end(output_reader<std::string> reader) {
  std::vector<output_event<std::string>> kept;
  for (auto event = reader.next(patience).value(); event.type != output_event_type::end;
       event = reader.next(patience).value()) {
    REQUIRE(event.type != output_event_type::reset);
    if (event.type == output_event_type::value) {
      kept.push_back(event);
    } else {
      std::erase_if(kept, [&event](const auto& one) { return one.attempt == event.attempt; });
    }
  }
  CHECK(fails(reader.next(), errc::refused, error_detail::closed));
  std::vector<std::string> out;
  for (const auto& one : kept) out.push_back(*one.value);
  return out;
}

}  // namespace

TEST_CASE("the holder of a token is the user of its calls, and can do only what its rules allow", "[live]") {
  using enum error_detail;
  const a_chat site{GENERATE(false, true)};
  INFO("in a worker: " << site.is_in_worker);
  const auto guest = site.connect();
  const auto anna = site.connect_as(
      {.subject = "anna",
       .claims = R"({"role":"member"})",
       .allow = {
           allow_rule::actor(room["1"]).handlers<bank::Line, bank::Ask, bank::Announce>().outputs(lines),
           allow_rule::prefix("room", "open.").handlers<bank::Script>(),
           allow_rule::list("room", "said", "secret")}});
  CHECK(anna.call<bank::Line>(room["1"], saying("secret")).value().getText() ==
        R"(anna/token/guest/{"role":"member"})");
  CHECK(guest.call<bank::Line>(room["2"], saying("b")).value().getText() == "guest/local//{}");
  CHECK(anna.call<bank::Script>(room["open.1"]).value().getText().startsWith("anna/"));
  auto reader = anna.read(room["1"], lines);
  CHECK(next_line(reader) == "secret");
  CHECK(stored_states{anna}.count({.kind = "room", .list = "said", .value = "secret"}));

  CHECK(fails(anna.call<bank::Line>(room["2"]), errc::refused, forbidden));
  CHECK(fails(anna.call<bank::Script>(room["1"]), errc::refused, forbidden));
  CHECK(fails(anna.watch<bank::Ask>(room["2"]).next(patience), errc::refused, forbidden));
  CHECK(fails(anna.read(room["open.1"], lines).next(patience), errc::refused, forbidden));
  CHECK(fails(stored_states{anna}.count({.kind = "room", .list = "said", .value = "b"}), errc::refused,
              forbidden));
  CHECK(fails(stored_states{anna}.forget("room/1"), errc::refused, forbidden));
  CHECK(fails(token_issuer{anna}.create({.subject = "bob", .allow = {allow_rule::actor("room/1").result()}}),
              errc::refused, forbidden));
  CHECK(fails(anna.call<bank::Line>(room["1"], saying(std::string(256 << 10, 'x'))), errc::refused));

  // She gets the texts that the application has written for her, and no exception's.
  CHECK(anna.call<bank::Line>(room["1"], saying("rude")).error().text == "be polite");
  auto deferred = anna.call_later<bank::Announce>(room["1"]);
  REQUIRE_FALSE(anna.call<bank::Line>(room["1"], saying("rude")));
  REQUIRE(guest.send<bank::Fail>(room["1"]));
  CHECK(deferred.get().error().text == "not today");
  CHECK(guest.call<bank::Ask>(room["1"]).error().text.find("the secret") != std::string::npos);
  CHECK(anna.call<bank::Ask>(room["1"]).error().text.find("secret") == std::string::npos);
}

TEST_CASE("a service that names its token issuers accepts no other", "[live]") {
  const bool in_worker = GENERATE(false, true);
  const token_options options{.subject = "anna",
                              .allow = {allow_rule::actor(room["1"]).handlers<bank::Line>()}};
  {
    const a_chat site{in_worker, chat().token_issuers({"web"})};
    const auto guest = site.connect();
    CHECK(fails(token_issuer{guest}.create(options), errc::refused, error_detail::forbidden));
  }
  const a_chat site{in_worker, chat().token_issuers({"guest", "web"})};
  CHECK(site.connect_as(options).call<bank::Line>(room["1"], saying("a")));
}

TEST_CASE("a watch gets each new result, and the result for its own user", "[live]") {
  const a_chat site{GENERATE(false, true)};
  INFO("in a worker: " << site.is_in_worker);
  const auto client = site.connect();
  auto said = client.watch<bank::Ask>(room["1"]);
  CHECK(next_text(said).empty());
  CHECK(fails(said.next(20ms), errc::unreachable, error_detail::timeout));
  REQUIRE(client.call<bank::Line>(room["1"], saying("a")));
  CHECK(next_text(said) == "a");

  const auto everyone = allow_rule::prefix("room", "").handlers<bank::Script>();
  auto of_anna = site.connect_as({.subject = "anna", .allow = {everyone}}).watch<bank::Script>(room["1"]);
  auto of_bob = site.connect_as({.subject = "bob", .allow = {everyone}}).watch<bank::Script>(room["1"]);
  CHECK(next_text(of_anna) == "anna/token/guest/{}");
  CHECK(next_text(of_bob) == "bob/token/guest/{}");

  REQUIRE(client.call<bank::Line>(room["2"], saying("secret")));
  auto failing = client.watch<bank::Ask>(room["2"]);
  CHECK(fails(failing.next(patience), errc::refused, error_detail::rejected));
  CHECK(fails(failing.next(0ms), errc::refused, error_detail::rejected));
  CHECK(fails(client.watch<bank::Ask, bank::Line>("nothing/1").next(patience), errc::refused,
              error_detail::not_found));
  CHECK(fails(client.watch<bank::Ask, bank::Balance>("room/1").next(patience), errc::corrupted));
  CHECK(fails(client.watch<bank::Ask>(room["1"], {}, {.key = "k"}).next(), errc::refused));
  client.close();
  CHECK(fails(said.next(), errc::refused, error_detail::closed));
}

TEST_CASE("a watch is stale while its kind has no worker", "[live]") {
  a_chat site{/*in_worker=*/true};
  const auto client = site.connect();
  REQUIRE(client.call<bank::Line>(room["1"], saying("a")));
  site.worker = {};
  auto said = client.watch<bank::Ask>(room["1"]);
  const auto stale = said.next(patience).value();
  CHECK(stale.is_stale);
  CHECK_FALSE(stale.value.has_value());
  site.start_worker();
  CHECK(next_text(said) == "a");
}

TEST_CASE("a client follows a run's progress and output, without the failed attempts", "[live]") {
  const a_chat site{GENERATE(false, true)};
  INFO("in a worker: " << site.is_in_worker);
  const auto guest = site.connect();
  const auto rule = allow_rule::prefix("answer", "").outputs(text).result().cancel();
  const auto anna = site.connect_as(
      {.subject = "anna", .allow = {rule.handlers<bank::Deposit, bank::Ask, bank::Transfer>()}});
  const auto run = anna.start(answer["1"]).value();
  auto first = run.read(text);
  const auto heading = first.next(patience).value();
  CHECK(heading.value == "code");
  CHECK(heading.attempt == 0);
  auto progress = run.watch<bank::Ask, bank::Line>();
  CHECK(next_text(progress) == "waiting");

  REQUIRE(guest.run(answer["1"]).signal<bank::Announce>());
  for (const std::string word : {"step", "activity"}) {
    const auto wrong = first.next(patience).value();
    CHECK(wrong.value == "wrong");
    may_fail.release();
    const auto retraction = first.next(patience).value();
    CHECK(retraction.type == output_event_type::retract);
    CHECK(retraction.attempt == wrong.attempt);
    CHECK(first.next(patience).value().value == word);
  }
  CHECK(run.update<bank::Transfer>().value().getText() == "anna/token/guest/{}");
  CHECK(run.result({.within = patience}).value().getText() == "anna/token/guest/{} guest/local//{}");
  using texts = std::vector<std::string>;
  const auto rest = values_to_end(std::move(first));
  CHECK(rest.empty());
  CHECK(values_to_end(guest.read("answer/1", text, heading.cursor)) == texts{"step", "activity"});
  CHECK(stored_outputs{*site.running}.values("answer/1", text).value() == texts{"code", "step", "activity"});
  const auto last = next_result(progress);
  CHECK(last.value.value().getText() == "done");
  CHECK(last.is_last);
  CHECK(fails(progress.next(), errc::refused, error_detail::closed));

  const auto second = anna.start(answer["2"]).value();
  auto cancelled = second.read(text);
  CHECK(cancelled.next(patience).value().value == "code");
  REQUIRE(second.cancel());
  CHECK(fails(cancelled.next(patience), errc::refused, error_detail::rejected));
  CHECK(fails(guest.read(answer["1"], lines).next(patience), errc::refused, error_detail::not_found));
  constexpr output_handle<bank::Line> text_as_lines{"text"};
  CHECK(fails(guest.read(answer["1"], text_as_lines).next(patience), errc::corrupted));
}

TEST_CASE("watches and readers go on after a restart of the node and the expiry of a token", "[live]") {
  a_chat site;
  const auto guest = site.connect();
  const token_options options{.subject = "anna",
                              .expires_after = 2s,
                              .allow = {allow_rule::actor(room["1"]).handlers<bank::Ask>().outputs(lines)}};
  std::atomic<int> token_count{0};
  const auto anna = site.connect([&] {
    const auto issued = token_issuer{guest}.create(options);
    ++token_count;
    token_count.notify_all();
    return issued ? issued->token : "";
  });
  auto said = anna.watch<bank::Ask>(room["1"]);
  auto reader = anna.read(room["1"], lines);
  std::string all;
  CHECK(next_text(said) == all);
  const auto say_after = [&](const std::string& word, const std::function<void()>& disturb) {
    CHECK(fails(reader.next(0ms), errc::unreachable, error_detail::timeout));
    disturb();
    REQUIRE(guest.call<bank::Line>(room["1"], saying(word)));
    CHECK(next_line(reader) == word);
    // The first result after a notice may be the previous one.
    const auto before = std::exchange(all, all + word);
    auto seen = next_text(said);
    while (seen == before) seen = next_text(said);
    CHECK(seen == all);
  };
  say_after("a", [] {});
  say_after("b", [&] { token_count.wait(token_count.load()); });
  say_after("c", [&] { site.stop(), site.start(); });
  anna.close();
}

TEST_CASE("a destroyed watch frees its place, and calls beyond a subject's limit are overloaded", "[live]") {
  const a_chat site;
  const auto anna =
      site.connect_as({.subject = "anna",
                       .allow = {allow_rule::prefix("room", "").handlers<bank::Announce>().outputs(lines)}});
  // A subject may have 100 open reads.
  for (int count = 0; count < 101; ++count) REQUIRE_FALSE(anna.read(room[count], lines).next(0ms));
  REQUIRE(site.connect().call<bank::Line>(room["last"], saying("a")));
  auto reader = anna.read(room["last"], lines);
  CHECK(next_line(reader) == "a");

  // It may have 64 open calls.
  std::vector<std::future<client_result<bank::Line>>> open;
  while (open.size() < 64) open.push_back(anna.call_later<bank::Announce>(room["1"]));
  CHECK(fails(anna.call<bank::Announce>(room["1"], {}, {.within = patience}), errc::overloaded));
}

TEST_CASE("a node issues tokens itself, and refuses invalid ones", "[live]") {
  const a_chat site;
  const token_issuer issuer{*site.running};
  const auto rule = allow_rule::actor("room/1").handlers({"Script"});
  const auto issued = issuer.create({.subject = "anna", .expires_after = 1h, .allow = {rule}}).value();
  CHECK(issued.expires_at > std::chrono::system_clock::now() + 50min);
  CHECK(site.connect([&] { return issued.token; }).call<bank::Script>(room["1"]).value().getText() ==
        "anna/token/guest/{}");
  const std::vector<token_options> invalid{
      {.allow = {rule}},
      {.subject = "\xff", .allow = {rule}},
      {.subject = "anna"},
      {.subject = "anna", .claims = "[]", .allow = {rule}},
      {.subject = "anna", .expires_after = 2h, .allow = {rule}},
      {.subject = "anna", .allow = {allow_rule::actor("room").result()}}};
  for (const auto& options : invalid) CHECK(fails(issuer.create(options), errc::refused));
  CHECK_FALSE(token_issuer{*site.running, "nobody"}.create({.subject = "anna", .allow = {rule}}));

  auto altered = issued.token;
  altered[20] = altered[20] == 'A' ? 'B' : 'A';
  CHECK(fails(service_client::connect({.url = site.url(), .token = [&] { return altered; }}), errc::refused,
              error_detail::forbidden));
}

}  // namespace live_client_test
