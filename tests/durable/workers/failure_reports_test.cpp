// Tests the reports of failing C++ code, in the node and in a worker.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "posthorn/testing.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/persist/crashed_process.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace failure_reports_test {

using namespace posthorn;
using namespace std::chrono_literals;
using bank::Account, bank::Balance, bank::Line;
using Catch::Matchers::ContainsSubstring;

constexpr const char* with_cause = "cannot book (cause: no such rate)";

void fail_as_told(Line::Reader line) {
  if (line.getText() == "secret") std::abort();
  try {
    throw std::out_of_range{"no such rate"};
  } catch (...) {
    if (line.getText() == "reject") std::throw_with_nested(permanent_failure{"cannot book"});
    std::throw_with_nested(std::runtime_error{"cannot book"});
  }
}

flow<Balance> fail_in_run(workflow&, Line::Reader line) {
  fail_as_told(line);
  co_return [](Balance::Builder) {};
}

struct failing_service : simulated_worker::mode, test_node {
  explicit failing_service(bool is_in_worker) {
    serves = [is_in_worker](const actor_kind&) { return is_in_worker; };
    declare_queue("account.dead");
    add(service("bank").with(
        durable<Account>("account")
            .on<Line>([](turn<Account>&, Line::Reader line) { fail_as_told(line); })
            .delivery_limit(0),
        durable<Account>("report").query<Line>(
            [](view<Account>, Line::Reader line, Balance::Builder) { fail_as_told(line); }),
        activity<Line, Balance>(
            "card", [](activity_call&, Line::Reader line, Balance::Builder) { fail_as_told(line); })
            .retry({.attempts_max = 1}),
        workflow_kind<Line, Balance>("run", fail_in_run)));
  }

  void tell(std::string_view actor, const char* text) {
    send<Line>(actor, [text](auto line) { line.setText(text); });
    advance(5s);
  }
  std::string error_of(std::string_view actor, const char* text) {
    try {
      (void)ask<Line, Balance>(
          actor, [text](auto line) { line.setText(text); }, 1min);
    } catch (const std::exception& thrown) {
      // A failed turn sends no reply.
      const auto dead = take("account.dead");
      if (!dead) return thrown.what();
      return {reinterpret_cast<const char*>(dead->bytes().data()), dead->bytes().size()};
    }
    return "no error";
  }
};

TEST_CASE("the failure of a turn, a query or a run has its causes", "[cpp-actors]") {
  failing_service node{GENERATE(false, true)};
  CHECK_THAT(node.error_of("account/1", "throw"), ContainsSubstring(with_cause));
  CHECK_THAT(node.error_of("report/1", "throw"), ContainsSubstring(with_cause));
  node.send<Line>("run/1");
  node.advance(5s);
  const auto stopped = node.broker().context().problems.of(problem_kind::workflow_stopped);
  REQUIRE(stopped.size() == 1);
  CHECK_THAT(stopped.front().reason, ContainsSubstring(with_cause));
}

TEST_CASE("the failure of an activity has its causes", "[cpp-actors]") {
  failing_service node{GENERATE(false, true)};
  CHECK_THAT(node.error_of("card/0", "throw"), ContainsSubstring(with_cause));
}

TEST_CASE("a rejection does not show its causes to the caller", "[cpp-actors]") {
  failing_service node{GENERATE(false, true)};
  for (const auto* actor : {"account/1", "report/1", "card/0"}) {
    CHECK_THAT(node.error_of(actor, "reject"),
               ContainsSubstring("cannot book") && !ContainsSubstring("no such rate"));
  }
}

TEST_CASE("a worker that crashes prints its actor and its message or task, and no body", "[cpp-actors]") {
  using row = std::pair<std::string, std::string>;
  const auto [actor, doing] = GENERATE(row{"account/1", "handled a message of type 'Line'"},
                                       row{"card/0", "ran a task of type 'call'"});
  const crashed_process child{[&name = actor] { failing_service{true}.tell(name, "secret"); }};
  CHECK(child.end == -SIGABRT);
  CHECK_THAT(child.output, ContainsSubstring("SIGABRT in actor '" + actor + "' while it " + doing + '\n'));
  CHECK_THAT(child.output, !ContainsSubstring("secret"));
}

}  // namespace failure_reports_test
