// In a simulation, the committer does the work of the segment thread.
#include "broker/broker.hpp"
#include "broker/kafka/partition_calls.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/testing/test_node.hpp"
#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/routing/topics.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace segment_thread_test {

using namespace posthorn;

kafka::partition_answer ask_partition(raw_test_node& node, kafka::partition_request request) {
  const auto out = std::make_shared<kafka::partition_answer>();
  kafka::call_partition(*kafka::find_partition(*node.broker().find_vhost("/")->snapshot(), "orders", 0),
                        std::move(request), [out](kafka::partition_answer got) { *out = std::move(got); });
  node.run();
  return *out;
}

TEST_CASE("a simulated crash keeps a partition's batch only if it was committed [kafka 8]", "[journal]") {
  const auto size = GENERATE(10U, 100'000U);
  const bool is_committed = GENERATE(false, true);
  std::string records;
  kafka::append_record(records, 0, 0, std::nullopt, std::string(size, 'x'));
  const kafka::append_batch one{kafka::make_batch({.count = 1}, records)};
  raw_test_node node{test_settings{}};
  node.broker().find_vhost("/")->post(topology_request{{}, 0, kafka::create_topic("orders")});
  node.run();
  REQUIRE(ask_partition(node, one).offset == 0);

  node.fail_at(is_committed ? "commit.done" : "commit.all_written");
  CHECK(ask_partition(node, one).offset == -1);
  REQUIRE(node.has_crashed());
  node.crash_and_restart();

  CHECK(ask_partition(node, one).offset == (is_committed ? 2 : 1));
  CHECK(ask_partition(node, kafka::fetch_batches{0, 1'000'000}).batches.size() == (is_committed ? 3U : 2U));
}

}  // namespace segment_thread_test
