#include "client/client_calls.hpp"

#include <catch2/catch_test_macros.hpp>

namespace client_calls_test {

using namespace posthorn;
using namespace posthorn::workers;
using namespace std::chrono_literals;

namespace {

struct a_caller {
  explicit a_caller(const client_settings& settings = {}) : calls{settings, "me"} { connect(); }

  void connect() {
    item welcome{};
    if (!account.empty()) welcome.head["account"] = account;
    calls.on_welcome(
        fields{welcome}, [this](const item& call) { sent.push_back(call.head); }, now);
  }
  void add(const boost::json::object& head, client_call call = {}, const std::string& body = "{}") {
    call.message = {head, {body}};
    call.done = [](const result<item>&) {};
    calls.add(std::move(call), now);
  }
  void request(client_call call = {}, const std::string& body = "{}") {
    add({{"do", "request"}, {"to", "a/1"}}, std::move(call), body);
  }
  void reply(int id, boost::json::object head = {}) {
    head.insert({{"t", "reply"}, {"id", id}});
    calls.on_item({std::move(head)}, now);
  }
  void pass(std::chrono::milliseconds time) {
    if ((now += time) >= calls.next_sweep()) calls.sweep(now);
  }
  result<item> outcome() {
    auto ended = calls.take_ended();
    REQUIRE(ended.size() == 1);
    return std::move(ended.front().outcome);
  }
  error failure() {
    const auto ended = outcome();
    REQUIRE(ended.has_error());
    return ended.error();
  }

  std::string account;
  client_calls::clock::time_point now{};
  std::vector<boost::json::object> sent;
  client_calls calls;
};

}  // namespace

TEST_CASE("a repeated call keeps its key and its number, and later calls begin a new session",
          "[client_calls]") {
  a_caller caller;
  caller.request({.deadline = 5s});
  caller.add({{"do", "send"}, {"to", "a/1"}});
  caller.calls.on_lost("gone");
  caller.pass(2s);
  caller.connect();
  caller.request();
  const auto& sent = caller.sent;
  REQUIRE(sent.size() == 5);
  CHECK(sent[2].at("key") == sent[0].at("key"));
  CHECK(sent[2].at("number") == sent[0].at("number"));
  CHECK(sent[2].at("within") == 58'000);
  CHECK(sent[2].at("deadline") == 3000);
  CHECK(sent[3] == sent[1]);
  CHECK(sent[4].at("key") != sent[0].at("key"));
}

TEST_CASE("a session names its first open call, and each receiver of sends has its own numbers",
          "[client_calls]") {
  a_caller caller;
  caller.request();
  caller.request();
  caller.reply(2);
  caller.request();
  CHECK(caller.sent.back().at("open") == 1);
  caller.reply(1);
  caller.request();
  CHECK(caller.sent.back().at("open") == 3);
  caller.request({.within = std::chrono::hours::max()});
  CHECK(caller.sent.back().at("within") == 0);
  CHECK_FALSE(caller.sent.back().contains("generated"));
  for (const auto* const to : {"a/1", "a/2", "a/1"}) caller.add({{"do", "send"}, {"to", to}});
  CHECK(caller.sent.back().at("number") == 2);
}

TEST_CASE("a call that the node cannot make is repeated, and its timeout gives the reason",
          "[client_calls]") {
  a_caller caller;
  caller.request({.within = 1s});
  caller.reply(1, {{"error", "unavailable"}, {"text", "the mailbox is full"}});
  caller.pass(100ms);
  CHECK(caller.sent.size() == 2);
  caller.pass(1s);
  const auto why = caller.failure();
  CHECK(why == error{errc::unreachable, "no reply from 'a/1' within 1000 ms: the mailbox is full"});
  CHECK(why.detail == error_detail::timeout);
}

TEST_CASE("a call that has timed out counts against the limits until its reply", "[client_calls]") {
  a_caller caller{{.open_calls_max = 2, .open_bytes_max = 10}};
  caller.request({.within = 1s}, std::string(11, '1'));
  caller.pass(1s);
  CHECK(caller.failure().detail == error_detail::timeout);
  caller.request();
  CHECK(caller.failure().code == errc::overloaded);
  caller.reply(1);
  for (int count = 0; count < 3; ++count) caller.request();
  CHECK(caller.failure().code == errc::overloaded);
  CHECK(caller.sent.size() == 3);
}

TEST_CASE("the failure of a repetition does not claim that the call had no effect", "[client_calls]") {
  a_caller caller;
  caller.request();
  caller.request();
  caller.add({{"do", "control"}, {"op", "limits.delete"}},
             {.repeating = client_call::repetition::is_harmless});
  caller.calls.on_lost("gone");
  caller.connect();
  caller.request();
  caller.reply(1, {{"type", "posthorn.dropped"}});
  CHECK(caller.failure().code == errc::unreachable);
  caller.reply(2, {{"error", "forbidden"}});
  CHECK(caller.failure().code == errc::unreachable);
  caller.reply(3, {{"error", "not_found"}});
  CHECK(caller.outcome().has_value());
  caller.reply(4, {{"type", "posthorn.dropped"}});
  CHECK(caller.failure().detail == error_detail::dropped);
}

TEST_CASE("a repeated call that the node rejects ends with a timeout, unless it only reads",
          "[client_calls]") {
  const client_call harmless{.repeating = client_call::repetition::is_harmless};
  for (const auto* const code : {"forbidden", "invalid", "not_found"}) {
    a_caller caller;
    caller.request();
    caller.add({{"do", "publish"}, {"exchange", "news"}}, harmless);
    caller.add({{"do", "control"}, {"op", "schedules.run"}}, harmless);
    caller.add({{"do", "control"}, {"op", "schedules.get"}}, harmless);
    caller.request(harmless);
    caller.calls.on_lost("gone");
    caller.connect();
    caller.request();
    for (int id = 1; id <= 6; ++id) {
      CAPTURE(code, id);
      caller.reply(id, {{"error", code}, {"text", "the reason"}});
      const auto why = caller.failure();
      CHECK(why.code == (id <= 3 ? errc::unreachable : errc::refused));
      CHECK((why.detail == error_detail::timeout) == (id <= 3));
      CHECK(why.text.starts_with("the reason"));
    }
  }
}

TEST_CASE("only watches and reads are repeated as another user", "[client_calls]") {
  a_caller caller;
  const auto reconnect_as = [&](const char* account) {
    caller.calls.on_lost("gone");
    caller.sent.clear();
    caller.account = account;
    caller.connect();
  };
  caller.request();
  for (const auto* const verb : {"watch", "read"})
    caller.add({{"do", verb}, {"to", "a/1"}}, {.repeating = client_call::repetition::is_harmless});
  // An old node sends no account.
  for (const auto* const account : {"anna", "", "anna", ""}) {
    reconnect_as(account);
    CHECK(caller.sent.size() == 3);
  }
  caller.calls.on_lost("gone");
  caller.add({{"do", "send"}, {"to", "a/1"}});
  reconnect_as("bob");
  const auto ended = caller.calls.take_ended();
  CHECK(ended.size() == 2);
  for (const auto& one : ended) {
    REQUIRE(one.outcome.has_error());
    CHECK(one.outcome.error().code == errc::unreachable);
    CHECK(one.outcome.error().detail == error_detail::closed);
    CHECK(one.outcome.error().text.starts_with("the user has changed"));
  }
  REQUIRE(caller.sent.size() == 2);
  CHECK(caller.sent[0].at("do") == "watch");
  CHECK(caller.sent[1].at("do") == "read");
  caller.request();
  reconnect_as("bob");
  caller.reply(5);
  CHECK(caller.outcome().has_value());
}

TEST_CASE("a malformed reply leaves its call open", "[client_calls]") {
  a_caller caller;
  caller.request();
  CHECK_THROWS_AS(caller.reply(1, {{"type", "posthorn.error"}, {"body", 7}}), invalid_item);
  caller.reply(1);
  CHECK(caller.outcome().has_value());
}

}  // namespace client_calls_test
