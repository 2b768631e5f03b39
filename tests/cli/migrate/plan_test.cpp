#include "cli/migrate/plan.hpp"

#include "cli/migrate/report.hpp"
#include "tests/cli/migrate/brokers.hpp"

#include <catch2/catch_test_macros.hpp>

namespace migrate_test {

std::string names_with(migration::outcome what, const migration::plan& planned) {
  std::string out;
  for (const auto& each : planned.objects) {
    if (each.what == what) out += each.name.name + ';';
  }
  return out;
}

TEST_CASE("a plan sorts objects by what happens to them", "[migrate]") {
  const auto source = broker_with(R"({"queues": [{"name": "new", "messages": 7}, {"name": "same"},
      {"name": "other", "type": "quorum"}, {"name": "own", "exclusive": true}],
      "exchanges": [{"name": "odd", "type": "x-odd"}],
      "bindings": [{"source": "odd", "destination": "new", "destination_type": "queue"},
                   {"source": "amq.topic", "destination": "own", "destination_type": "queue"},
                   {"source": "amq.topic", "destination": "new", "destination_type": "queue"}],
      "parameters": [{"component": "federation-upstream", "name": "up", "value": {"uri": "amqp://a:secret@old"}}]})");
  const auto planned =
      plan_migration(root, source, broker_with(R"({"queues": [{"name": "same"}, {"name": "other"}]})"));
  CHECK(names_with(migration::outcome::copied, planned) == "new;amq.topic new;");
  CHECK(names_with(migration::outcome::same, planned) == "/;same;");
  CHECK(names_with(migration::outcome::differs, planned) == "other;");
  CHECK(names_with(migration::outcome::skipped, planned) == "federation-upstream up;own;");
  CHECK(names_with(migration::outcome::unsupported, planned) == "odd;odd new;");
  CHECK(planned.message_count == 7);
  CHECK((json_text(planned.to_import) + plan_text(planned, {}, true)).find("secret") == std::string::npos);
}

TEST_CASE("a plan keeps the operator's login and the cluster's name", "[migrate]") {
  const auto source = broker_with(R"({"users": [{"name": "anna", "tags": []}],
      "permissions": [{"user": "anna", "configure": "", "write": "", "read": ""}],
      "global_parameters": [{"name": "cluster_name", "value": "old"}, {"name": "mine", "value": 1}]})");
  const auto planned = plan_migration(
      root, source, broker_with(R"({"users": [{"name": "anna", "tags": ["administrator"]}]})", "anna"));
  CHECK_FALSE(planned.to_import.contains("users"));
  CHECK(text_at(planned.to_import.at("permissions").at(0), "write") == ".*");
  CHECK(json_text(planned.to_import.at("global_parameters")) == R"([{"name":"mine","value":1}])");
}

TEST_CASE("a plan needs permissions only in the chosen virtual hosts, and copies only their users",
          "[migrate]") {
  const auto source = broker_with(R"({"vhosts": [{"name": "/"}, {"name": "closed"}, {"name": "partly"}],
      "users": [{"name": "anna"}, {"name": "bob"}], "queues": [{"name": "b", "vhost": "partly"}],
      "permissions": [{"user": "anna", "configure": "", "write": "", "read": ".*"},
                      {"user": "anna", "vhost": "partly", "configure": "", "write": "", "read": "^a"}]})",
                                  "anna");
  const auto target = broker_with("{}");
  CHECK(plan_migration(root, source, target).obstacles.empty());
  CHECK(plan_migration(root, source, target).to_import.at("users").as_array().size() == 1);
  CHECK(plan_migration({"/", "closed", "partly", "missing"}, source, target).obstacles.size() == 3);
}

TEST_CASE("a restriction that cannot be copied is an obstacle", "[migrate]") {
  const auto source = broker_with(R"json({"users": [{"name": "anna"}],
      "permissions": [{"user": "anna", "configure": ".*", "write": ".*", "read": ".*"}],
      "topic_permissions": [{"user": "anna", "vhost": "/", "exchange": "e", "write": "", "read": "a(?<!b)"}]})json");
  const auto planned = plan_migration(root, source, broker_with("{}"));
  REQUIRE(planned.obstacles.size() == 1);
  CHECK(planned.obstacles[0].find("topic_permissions[0] 'anna'") != std::string::npos);
}

TEST_CASE("only an unused virtual host takes the source's settings", "[migrate]") {
  const auto source = broker_with(R"({"vhosts": [{"name": "/", "default_queue_type": "quorum"}]})");
  CHECK(plan_migration(root, source, broker_with("{}")).to_import.contains("vhosts"));
  CHECK(plan_migration(root, source, broker_with(R"({"queues": [{"name": "q"}]})")).to_import.empty());
}

TEST_CASE("a policy whose pattern matches the migration's upstream is an obstacle", "[migrate]") {
  const auto source = broker_with(R"({"policies": [
      {"name": "wide", "pattern": "", "definition": {"federation-upstream-pattern": "."}},
      {"name": "narrow", "pattern": "", "definition": {"federation-upstream-pattern": "^site"}}]})");
  CHECK(plan_migration(root, source, broker_with("{}")).obstacles.size() == 1);
}

}  // namespace migrate_test
