#include "durable/turns/failed_attempts.hpp"

#include "base/stack_trace.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/joined_reason.hpp"
#include "tests/durable/workflows/saga.hpp"

#include <catch2/catch_test_macros.hpp>

namespace failed_attempts_test {

using namespace saga;

std::string id_of_step(const std::string& run, const std::string& rest) {
  return requests::correlation_for(run, requests::step_prefix, rest);
}

TEST_CASE("a step keeps only its last failed attempt, apart from other runs and executions", "[workflow]") {
  failed_attempts table;
  table.note(id_of_step("run/1", "7.2"), 1, "first", 10);
  table.note(id_of_step("run/1", "7.2"), 2, "second", 20);
  table.note(id_of_step("run/1", "8.2"), 1, std::string(5000, 'x'), 30);
  table.note(id_of_step("run/2", "7.2"), 5, "other", 40);
  const auto found = table.of_run("run/1");
  REQUIRE(found.size() == 2);
  CHECK(found[0].execution == "7");
  CHECK(found[0].step == 2);
  CHECK(found[0].count == 2);
  CHECK(found[0].at == 20);
  CHECK(found[0].reason == "second");
  CHECK(found[1].reason.size() == failed_attempts::reason_size_max);
}

TEST_CASE("a failed request that is not a step is not remembered", "[workflow]") {
  failed_attempts table;
  for (const auto* rest : {"", "7", "7.", "7.x"}) table.note(id_of_step("run/1", rest), 1, "why", 1);
  table.note("posthorn.step.", 1, "why", 1);
  table.note("", 1, "why", 1);
  CHECK(table.of_run("run/1").empty());
}

TEST_CASE("the oldest failed attempts give way to new ones", "[workflow]") {
  failed_attempts table;
  table.note(id_of_step("run/old", "1.1"), 1, "why", 1);
  for (std::size_t step = 1; step <= failed_attempts::entries_max; ++step)
    table.note(id_of_step("run/new", "1." + std::to_string(step)), 1, "why", 1);
  CHECK(table.of_run("run/old").empty());
  CHECK(table.of_run("run/new").size() == failed_attempts::entries_max);
}

TEST_CASE_METHOD(world, "the failed attempts of an activity and of workers belong to their steps",
                 "[workflow]") {
  node.add(activity<Deposit, Balance>("pay").by_workers().timeout(1min).retry(
      {.attempts_max = 2, .first_delay = 1s}));
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    if (co_await w.call<Deposit, Balance>("card", amount(-1))) co_return amount(0);
    co_return co_await w.call<Deposit, Balance>("pay", amount(1));
  });
  start();
  CHECK(shown().at("waits_for").at(0).at("name") == "card");
  node.advance(10min);
  REQUIRE(steps() == "call:failed call:failed");
  CHECK(shown().at("waits_for").as_array().empty());
  const auto found = node.broker().context().actors->step_failures().of_run("run/1");
  REQUIRE(found.size() == 2);
  CHECK(found[0].execution == field("execution"));
  CHECK(found[0].count == 3);
  CHECK(found[0].reason == "the bank is down");
  CHECK(found[1].step == 2);
  CHECK(found[1].count == 2);
  CHECK_THAT(found[1].reason, ContainsSubstring("no worker replied"));
}

TEST_CASE("a shortened reason keeps its innermost frames whole", "[workflow]") {
  const std::string error(100, 'x'), frames = " | at inner | at middle | at outer";
  CHECK(cut_reason("x" + frames, 35) == "x" + frames);
  CHECK(cut_reason("x" + frames, 34) == "x | at inner | at middle | at ...");
  CHECK(cut_reason(error + frames, 80) == error.substr(0, 46) + frames);
  CHECK(cut_reason(error + frames, 40) == error.substr(0, 20) + " | at inner | at ...");
  for (std::size_t size = 0; size < 140; ++size) CHECK(cut_reason(error + frames, size).size() <= size);
  CHECK(without_stack(error + frames) == error);
  CHECK(joined_reason("a" + frames, "; b") == "a; b" + frames);
  CHECK(joined_reason("a" + frames, "; b | at own") == "a; b | at own");
}

}  // namespace failed_attempts_test
