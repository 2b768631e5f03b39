// The calls that write outputs and read users, on a test node.
#include "bank.capnp.h"
#include "posthorn/stored_states.hpp"
#include "posthorn/testing.hpp"
#include "posthorn/tokens.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace written_outputs_test {

using namespace posthorn;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using texts = std::vector<std::string>;

namespace {

constexpr output_handle<std::string> text{"text"}, undeclared{"undeclared"};
constexpr output_handle<std::string> misnamed{"a name that has more than 32 bytes"};
constexpr output_handle<bank::Deposit> amounts{"amounts"};

auto saying(std::string words) {
  return [words = std::move(words)](bank::Line::Builder out) { out.setText(words); };
}

std::string name_of(const std::optional<calling_user>& user) { return user ? user->subject : "nobody"; }

// Makes the mistake that the text names, or else writes the text.
template <class Writer>
void write_as_told(Writer& writer, const std::string& told) {
  if (told == "undeclared") writer.write(undeclared, told);
  if (told == "large") writer.write(text, std::string(256 << 10, 'x'));
  if (told == "bytes") writer.write(text, "\xff");
  writer.write(text, told);
}

durable<bank::Notes> rooms(const output_options& options = {}) {
  return durable<bank::Notes>("room")
      .output(text, options)
      .output(amounts)
      .delivery_limit(0)
      .on<bank::Line>([](turn<bank::Notes>& t, bank::Line::Reader line) {
        t.state().setText(name_of(t.user()));
        write_as_told(t, line.getText());
      })
      .on<bank::Deposit>([](turn<bank::Notes>& t, bank::Deposit::Reader deposit) {
        t.write(amounts, deposit);
        t.write(amounts, [](bank::Deposit::Builder out) { out.setAmount(-1); });
        t.send<bank::Line>("room/other", saying("passed on"));
      });
}

flow<> write_in_step(workflow& w, bank::Line::Reader line) {
  const auto step = [](activity_call& call, const std::string& told) {
    call.write(text, "begun");
    write_as_told(call, told);
  };
  w.write(text, line.getText());
  co_await w.step("write", step, std::string{line.getText().cStr()});
}

flow<bank::Line> collect_users(workflow& w, bank::Deposit::Reader input) {
  if (input.getAmount() == 0)
    co_return w.continue_as_new<bank::Deposit>([](bank::Deposit::Builder out) { out.setAmount(1); });
  std::string seen = name_of(w.user());
  const auto guard = w.on_signal<bank::Fail>(
      [&seen](bank::Fail::Reader, const std::optional<calling_user>& user) { seen += ' ' + name_of(user); });
  const auto first = co_await w.signal<bank::Announce>();
  const auto second = co_await w.signal<bank::Announce>();
  co_return saying(seen + ' ' + name_of(first.user()) + ' ' + name_of(second.user()));
}

texts texts_of(test_node& node, std::string_view name) {
  // An actor pauses after a failed turn.
  node.advance(1min);
  return stored_outputs{node}.values(name, text).value();
}

}  // namespace

TEST_CASE("a turn writes texts and structs, and a failed turn writes nothing", "[workflow][outputs]") {
  test_node node;
  node.add(rooms());
  for (const auto* const told : {"a \"b\"\n", "undeclared", "large", "bytes", "", "é"})
    node.send<bank::Line>("room/1", saying(told));
  node.send<bank::Deposit>("room/1", [](auto out) { out.setAmount(INT64_MAX); });
  CHECK(texts_of(node, "room/1") == texts{"a \"b\"\n", "", "é"});
  const stored_outputs outputs{node};
  const auto events = outputs.read("room/1", amounts).value();
  REQUIRE(events.size() == 2);
  CHECK(events[0].value->getAmount() == INT64_MAX);
  CHECK(outputs.read("room/1", amounts, events[0].cursor).value().at(0).value->getAmount() == -1);
  CHECK(outputs.read("room/1", amounts, events[1].cursor).value().empty());
  CHECK(outputs.read("room/1", undeclared).error().detail == error_detail::not_found);
}

TEST_CASE("a kind with an invalid output is not added", "[outputs]") {
  test_node node;
  CHECK_THROWS_WITH(node.add(rooms({.size_max = 10})), ContainsSubstring("text"));
  CHECK_THROWS_WITH(node.add(rooms({.keep = -1s})), ContainsSubstring("text"));
  CHECK_THROWS_WITH(node.add(workflow_kind<bank::Line>("run", write_in_step).output(misnamed)),
                    ContainsSubstring("the name of an output"));
}

TEST_CASE("an output drops its oldest values, and resets a reader that has missed them", "[outputs]") {
  test_node node;
  node.add(rooms({.size_max = 1024}));
  node.send<bank::Line>("room/1", saying("first"));
  node.run();
  const auto cursor = stored_outputs{node}.read("room/1", text).value().at(0).cursor;
  for (const char letter : {'a', 'b', 'c', 'd'}) {
    node.send<bank::Line>("room/1", saying(std::string(600, letter)));
    node.run();
  }
  const auto kept = texts_of(node, "room/1");
  CHECK(kept.size() <= 2);
  CHECK(kept.back() == std::string(600, 'd'));
  CHECK(stored_outputs{node}.read("room/1", text, cursor).value().at(0).type == output_event_type::reset);
}

TEST_CASE("an invalid write fails its step at once, and its values are retracted", "[outputs]") {
  test_node node;
  node.add(workflow_kind<bank::Line>("run", write_in_step).output(text));
  for (const std::string told : {"good", "undeclared", "large", "bytes"}) {
    INFO(told);
    node.send<bank::Line>("run/" + told, saying(told));
    CHECK(texts_of(node, "run/" + told) == (told == "good" ? texts{told, "begun", told} : texts{told}));
    CHECK_THAT(node.describe_run("run/" + told),
               ContainsSubstring(told == "good" ? R"("state":"completed")" : R"("state":"failed")"));
  }
}

TEST_CASE("a run writes once through replays, and stops at an output that its kind lacks",
          "[workflow][outputs]") {
  const auto write_and_wait = [](workflow& w, bank::Line::Reader line) -> flow<> {
    write_as_told(w, line.getText());
    co_await w.sleep(1h);
    w.write(text, "awake");
  };
  test_node node;
  node.add(workflow_kind<bank::Line>("run", write_and_wait).output(text));
  for (const std::string told : {"good", "undeclared", "large"})
    node.send<bank::Line>("run/" + told, saying(told));
  node.run();
  node.crash_and_restart();
  node.advance(2h);
  CHECK(texts_of(node, "run/good") == texts{"good", "awake"});
  for (const auto* const name : {"run/undeclared", "run/large"})
    CHECK_THAT(node.describe_run(name), ContainsSubstring(R"("state":"stopped")"));
}

TEST_CASE("a test sends as a user, and a turn's messages do not inherit that user", "[workflow][outputs]") {
  test_node node;
  node.add(rooms(), workflow_kind<bank::Deposit, bank::Line>("run", collect_users));
  node.act_as(calling_user{.subject = "anna"});
  node.send<bank::Line>("room/1");
  node.send<bank::Deposit>("room/1");
  node.send<bank::Deposit>("run/1");
  node.run();
  CHECK(node.state<bank::Notes>("room/1")->getText() == "anna");
  CHECK(node.state<bank::Notes>("room/other")->getText() == "nobody");

  node.act_as(calling_user{.subject = "bob", .via = "token", .issuer = "shop"});
  node.send<bank::Fail>("run/1");
  node.act_as(calling_user{.subject = "cleo"});
  node.send<bank::Announce>("run/1");
  node.run();
  node.crash_and_restart();
  node.act_as(std::nullopt);
  node.send<bank::Announce>("run/1");
  CHECK(node.ask<bank::Deposit, bank::Line>("run/1")->getText() == "anna bob cleo nobody");
  CHECK(token_issuer{node}.create({.subject = "anna", .allow = {allow_rule::actor("run/1").result()}}));
}

TEST_CASE("stored states forget one actor or a prefix, with or without all traces", "[outputs]") {
  test_node node;
  node.add(rooms());
  const stored_states states{node};
  for (int id = 0; id < 1100; ++id) node.store_state<bank::Notes>("room/old." + std::to_string(id), 0);
  for (const auto* const name : {"room/1", "room/2", "room/3"}) {
    node.send<bank::Line>(name, saying("hello"));
    node.send<bank::Line>(name, saying("bytes"));
  }
  node.advance(1min);
  const auto plain = states.forget("room/1").value();
  CHECK(plain.forgotten == 1);
  CHECK(plain.dead_letters == 0);
  CHECK(texts_of(node, "room/1").empty());
  CHECK(states.forget("room/1").value().forgotten == 0);
  CHECK(states.forget("room/2", {.all_traces = true}).value().dead_letters == 1);
  CHECK(states.forget_prefix("room/old.").value().forgotten == 1100);
  CHECK(states.count({.kind = "room"}).value().count == 1);
  CHECK(texts_of(node, "room/3") == texts{"hello"});
  CHECK_FALSE(states.forget_prefix("room"));
}

}  // namespace written_outputs_test
