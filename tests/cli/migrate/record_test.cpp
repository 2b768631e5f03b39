#include "cli/migrate/record.hpp"

#include "tests/cli/migrate/brokers.hpp"

#include <catch2/catch_test_macros.hpp>

namespace migrate_test {

TEST_CASE("a migration's record has the source's address but not its password", "[migrate]") {
  json::array stored;
  stored.push_back(parameter_of("/", {.source = {.url = "http://old:1", .password = "secret"}}));
  CHECK(json_text(stored).find("secret") == std::string::npos);
  CHECK(records_in(stored).at("/").source.url == "http://old:1");
}

TEST_CASE("a link of the source is due only when neither broker has it", "[migrate]") {
  const auto running = broker_with(R"({"parameters": [
      {"component": "shovel", "name": "s", "value": {"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://"}},
      {"component": "shovel", "name": "once",
       "value": {"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "src-delete-after": 5}}]})");
  const migration::record state{.deferred_links = handover_of("/", {}, running, {}).waiting};
  REQUIRE(state.deferred_links.size() == 1);
  CHECK(handover_of("/", state, running, {}).due.empty());
  CHECK(handover_of("/", state, {}, running).due.empty());
  CHECK((handover_of("/", state, {}, {}).due == state.deferred_links));
}

}  // namespace migrate_test
