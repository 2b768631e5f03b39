#include "cli/migrate/link_setup.hpp"

#include "access/definitions/definitions.hpp"
#include "tests/cli/migrate/brokers.hpp"

#include <catch2/catch_test_macros.hpp>

namespace migrate_test {

void make_changes(const policy_changes& changes, snapshot& target) {
  auto all = by_name(target.policies);
  for (const auto& each : changes.to_set) all[migration::name_of(each)] = &each;
  for (const auto& each : changes.to_delete) all.erase(migration::name_of(each));
  json::array next;
  for (const auto& each : all) next.push_back(*each.second);
  target.policies = std::move(next);
}

std::string in_force(const snapshot& target, const std::string& name,
                     policy_subject subject = policy_subject::classic_queue) {
  policy_set all;
  for (const auto& each : definitions_in(json::object{{"policies", target.policies}}).policies)
    all.set(each.value);
  const auto* const found = all.match(subject, name);
  return found == nullptr ? "none" : json_text(to_json(*found).at("definition"));
}

TEST_CASE("policies stay in force during a migration, and are restored after it", "[migrate]") {
  const auto before =
      broker_with(R"({"queues": [{"name": "a.1"}, {"name": "a.2", "type": "quorum"}, {"name": "b"},
      {"name": "log", "type": "stream"}, {"name": "own", "auto_delete": true}], "policies": [
      {"name": "f", "pattern": "^x", "definition": {"federation-upstream-set": "all"}},
      {"name": "high", "pattern": "^a", "priority": 9, "definition": {"delivery-limit": 3}},
      {"name": "low", "pattern": "^a", "priority": -1, "definition": {"max-length": 5}}]})");
  auto target = before;
  make_changes(policies_to_link(root, before, target), target);
  CHECK(in_force(target, "a.1") == R"({"federation-upstream":"posthorn-migrate","max-length":5})");
  CHECK(in_force(target, "a.2", policy_subject::quorum_queue) ==
        R"({"delivery-limit":3,"federation-upstream":"posthorn-migrate"})");
  CHECK(in_force(target, "b") == R"({"federation-upstream":"posthorn-migrate"})");
  CHECK(in_force(target, "ax1") == R"({"max-length":5})");
  CHECK(in_force(target, "b", policy_subject::exchange) == "none");
  CHECK(in_force(target, "x", policy_subject::exchange) ==
        R"({"federation-upstream-set":"posthorn-migrate"})");
  CHECK(in_force(target, "own") == "none");
  CHECK(in_force(target, "log", policy_subject::stream) == "none");
  CHECK(policies_to_link(root, before, target).empty());
  CHECK(policies_to_unlink({"other"}, target).empty());
  make_changes(policies_to_unlink(root, target), target);
  CHECK(json_text(target.policies) == json_text(before.policies));
}

TEST_CASE("queue names of any length are spread over valid patterns", "[migrate]") {
  snapshot target;
  for (std::size_t size = 1; size < 250; size += 13)
    target.queues.push_back(json::object{{"vhost", "/"}, {"name", "ü|" + std::string(size, '(')}});
  make_changes(policies_to_link(root, target, target), target);
  CHECK(target.policies.size() > 1);
  for (const auto& each : target.queues) CHECK(in_force(target, text_at(each, "name")) != "none");
  make_changes(policies_to_link(root, {}, target), target);
  CHECK(target.policies.empty());
}

}  // namespace migrate_test
