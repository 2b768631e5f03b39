#include "broker/durable/failed_attempts.hpp"

#include "broker/durable/requests.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace posthorn;

namespace {

std::string id_of_step(const std::string& run, const std::string& rest) {
  return requests::correlation_for(run, requests::step_prefix, rest);
}

}  // namespace

TEST_CASE("a step keeps only its last failed attempt, apart from other runs and executions", "[workflows]") {
  failed_attempts table;
  table.note(id_of_step("run/1", "7.2"), 1, "first", 10);
  table.note(id_of_step("run/1", "7.2"), 2, "second", 20);
  table.note(id_of_step("run/1", "8.2"), 1, std::string(1000, 'x'), 30);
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

TEST_CASE("a failed request that is not a step is not remembered", "[workflows]") {
  failed_attempts table;
  for (const auto* rest : {"", "7", "7.", "7.x"}) table.note(id_of_step("run/1", rest), 1, "why", 1);
  table.note("posthorn.step.", 1, "why", 1);
  table.note("", 1, "why", 1);
  CHECK(table.of_run("run/1").empty());
}

TEST_CASE("the oldest failed attempts give way to new ones", "[workflows]") {
  failed_attempts table;
  table.note(id_of_step("run/old", "1.1"), 1, "why", 1);
  for (std::size_t step = 1; step <= failed_attempts::entries_max; ++step)
    table.note(id_of_step("run/new", "1." + std::to_string(step)), 1, "why", 1);
  CHECK(table.of_run("run/old").empty());
  CHECK(table.of_run("run/new").size() == failed_attempts::entries_max);
}
