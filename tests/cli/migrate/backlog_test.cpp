#include "cli/migrate/backlog.hpp"

#include "cli/migrate/link_setup.hpp"
#include "tests/cli/migrate/brokers.hpp"

#include <catch2/catch_test_macros.hpp>

namespace migrate_test {

struct two_brokers {
  const migration::object_name name{"/", "q"};
  snapshot source{.queues = entries(R"([{"name": "q", "messages": 0}])"), .ready = {{name, 0}}};
  snapshot target{.queues = source.queues};

  [[nodiscard]] drain_step step(const finish_options& options = {}) const {
    return next_step(backlog_of(root, source, target), options);
  }
};

TEST_CASE_METHOD(two_brokers, "a queue is drained only when every count is zero", "[migrate]") {
  target.parameters.push_back(shovel_parameter({.amqp = "amqp://old"}, name));
  CHECK(step().drained.size() == 1);
  SECTION("the statistics lag") { source.ready[name] = 1; }
  SECTION("a message is not ready") { source.queues = entries(R"([{"name": "q", "messages": 1}])"); }
  SECTION("its node is down") { source.ready.clear(); }
  SECTION("a link has a message") {
    target.federation_links = entries(R"([{"queue": "q", "upstream": "posthorn-migrate", "pending": 1}])");
  }
  CHECK(step({true, true}).awaited.size() == 1);
  CHECK(step().drained.empty());
  CHECK(step().to_shovel.empty());
}

TEST_CASE_METHOD(two_brokers, "clients of the source prevent the finish, and the migration's links do not",
                 "[migrate]") {
  source.connections = entries(
      R"([{"client_properties": {"connection_name": "Shovel posthorn-migrate-1"}}, {"vhost": "other"}])");
  CHECK_FALSE(step().is_refused);
  source.connections = entries(R"([{"user": "anna"}])");
  source.queues = entries(R"([{"name": "q", "messages": 2, "messages_unacknowledged": 2}])");
  CHECK(step({.leaves_messages = true}).is_refused);
  const auto forced = step({.ignores_clients = true});
  CHECK_FALSE(forced.is_refused);
  CHECK(forced.awaited.empty());
  CHECK(forced.clients.size() == 2);
}

TEST_CASE_METHOD(two_brokers, "messages that cannot be moved prevent the finish", "[migrate]") {
  source.ready[name] = 3;
  CHECK(step().to_shovel.size() == 1);
  SECTION("the target lacks the queue") { target.queues.clear(); }
  SECTION("a stream has no statistics") {
    source = {.queues = entries(R"([{"name": "q", "type": "stream"}])")};
  }
  SECTION("they are delayed") {
    source = {.exchanges = entries(R"([{"name": "later", "messages_delayed": 1}])")};
  }
  SECTION("they would push others out") {
    target = broker_with(R"({"queues": [{"name": "q", "messages_ready": 3}],
        "policies": [{"name": "p", "pattern": "", "definition": {"max-length": 5}}]})");
  }
  CHECK(step({.ignores_clients = true}).is_refused);
  CHECK_FALSE(step({.leaves_messages = true}).is_refused);
  CHECK(step({.leaves_messages = true}).to_shovel.empty());
}

TEST_CASE("a migration runs a limited number of shovels", "[migrate]") {
  migration::backlog now;
  now.queues.assign(shovels_max + 5, {.is_counted = true, .ready = 1});
  now.queues.back().has_shovel = true;
  CHECK(next_step(now, {}).to_shovel.size() == shovels_max - 1);
}

}  // namespace migrate_test
