#include "broker/monitoring/load_history.hpp"

#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>

#include <chrono>
#include <string>

namespace load_history_test {

using namespace posthorn;

struct sampled_broker : probed::virtual_broker {
  void sample() {
    node.run();
    node.broker().load().sample(++tick);
  }
  load_recording of(const std::string& queue) {
    const auto where = node.broker().find_vhost("/")->snapshot();
    return node.broker().load().of_queue(**where->find_queue(queue)).value();
  }
  [[nodiscard]] load_sample last(const load_recording& recorded) const {
    return recorded.series.read(load_range::quarter_hour, tick).back();
  }
  bool has_metric(const std::string& line) {
    return node.broker().metrics().find('\n' + line + '\n') != std::string::npos;
  }

  std::int64_t tick = node.broker().context().clock.date() / load_tick_ms;
};

TEST_CASE("the history has a queue's messages, depth and latency, and the node's sum", "[history]") {
  sampled_broker b;
  const auto orders = b.declare("orders");
  b.c->publish(orders, 10);
  b.c->publish(b.declare("log", {{"x-queue-type", field_value::of_string("stream")}}), 7);
  b.sample();
  CHECK(b.last(b.of("orders")).in == 10);
  CHECK(b.last(b.of("orders")).depth == 10);
  CHECK(b.of("log").is_stream);
  CHECK(b.last(b.of("log")).depth == 7);
  CHECK(b.last(b.node.broker().load().of_node()).in == 17);
  CHECK(b.last(b.node.broker().load().of_node()).depth == 10);

  b.node.advance(std::chrono::seconds{50});
  b.consume_from(orders);
  auto taken = b.taken();
  taken.resize(4);
  b.c->answer_for(orders, taken);
  b.sample();
  const auto sample = b.last(b.of("orders"));
  CHECK(sample.in == 0);
  CHECK(sample.out == 10);
  CHECK(sample.depth == 6);
  CHECK(percentile_of(sample.latency, 0.5) > 40e9);
  CHECK(percentile_of(sample.latency, 0.5) < 63e9);
  CHECK(b.last(b.node.broker().load().of_node()).latency == sample.latency);
  CHECK(!b.of("orders").is_limited);
}

TEST_CASE("an idle queue has a flat history that takes no memory", "[history]") {
  sampled_broker b;
  b.declare("empty");
  b.c->publish(b.declare("full"), 3);
  b.sample();
  CHECK(b.has_metric("posthorn_history_queues 1"));
  b.tick += 9000;
  b.sample();
  CHECK(b.has_metric("posthorn_history_queues 0"));
  CHECK(b.last(b.of("full")).depth == 3);
  CHECK(!b.of("full").is_limited);
  CHECK(b.last(b.of("empty")).depth == 0);
}

}  // namespace load_history_test
