#include "mailbox/routing/topics.hpp"

#include "mailbox/routing/topic_config.hpp"
#include "tests/mailbox/virtual_host.hpp"

#include <catch2/catch_test_macros.hpp>

namespace topics_test {

using namespace posthorn;
using namespace posthorn::test_host;

namespace {

// Returns a copy, which outlives later changes.
exchange_state create(host& h, declare_exchange command) {
  command.topic_id = kafka::topic_id_text({static_cast<std::byte>(h.changes.size() + 1)});
  REQUIRE(h.tell(command).empty());
  return *h.t.find_exchange(command.name);
}

}  // namespace

TEST_CASE("commands for a deleted topic do not reach its successor [kafka 18]", "[topics]") {
  host h;
  const auto old = create(h, kafka::create_topic("t", 2));
  CHECK(h.tell(kafka::delete_topic(old)).empty());
  CHECK(h.t.queue_count() == 0);
  const auto next = create(h, kafka::create_topic("t"));
  CHECK(kafka::find_topic(h.t, old.topic->id) == nullptr);
  CHECK(kafka::find_topic(h.t, next.topic->id) != nullptr);
  CHECK(h.tell(kafka::grow_topic(old, 3)) == "no topic 't' in vhost '/'");
  CHECK(h.tell(kafka::configure_topic(old, {})) == "no topic 't' in vhost '/'");
  CHECK(h.tell(kafka::delete_topic(old)) == "no topic 't' in vhost '/'");
}

TEST_CASE("changes made from the same snapshot of a topic do not undo each other", "[topics]") {
  host h;
  const auto seen = create(h, kafka::create_topic("t"));
  CHECK(h.tell(kafka::configure_topic(seen, {{"retention.ms", "5"}})).empty());
  CHECK(h.tell(kafka::grow_topic(seen, 3)).empty());
  CHECK(h.tell(kafka::configure_topic(seen, {{"cleanup.policy", "compact"}})).empty());
  CHECK(h.tell(kafka::grow_topic(seen, 2)) == "topic 't' already has 3 partitions, and can only grow");
  const auto& now = *kafka::find_topic(h.t, "t")->topic;
  CHECK(now.partition_count == 3);
  CHECK(now.settings.retention_ms == 5);
  CHECK(now.settings.compacts);
  CHECK_FALSE(now.settings.deletes);
}

TEST_CASE("messages without a key take turns in each topic", "[topics]") {
  host h;
  create(h, kafka::create_topic("a", 2));
  create(h, kafka::create_topic("b", 2));
  h.queue("fed").bound(h.a_binding("a", "fed"));
  for (const std::string suffix : {"-0", "-1", "-0"}) {
    CHECK(h.route("a", "") == strings{"a" + suffix});
    CHECK(h.route("b", "") == strings{"b" + suffix});
  }
}

TEST_CASE("no message reaches a coordinator", "[topics]") {
  host h;
  create(h, kafka::create_groups_topic());
  CHECK(kafka::find_coordinator(h.t, kafka::coordinator_count - 1) != nullptr);
  CHECK(h.route("amq.groups", "key").empty());
  CHECK(h.route("", "amq.groups-0").empty());
  CHECK(h.t.queue_count() == 0);
  CHECK(h.t.exchange_count() == topology{"/"}.exchange_count());
}

TEST_CASE("the reported defaults of a topic are those in force", "[topics]") {
  const kafka::topic_settings usual;
  kafka::topic_definition topic;
  for (const auto& rule : kafka::config_rules()) {
    CHECK_FALSE(kafka::set_config(topic, rule.name, rule.default_value).has_value());
    if (rule.number != nullptr) CHECK((topic.settings.*rule.number) == (usual.*rule.number));
  }
}

}  // namespace topics_test
