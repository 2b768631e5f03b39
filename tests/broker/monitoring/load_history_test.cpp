#include "broker/monitoring/load_history.hpp"

#include "broker/monitoring/health_history.hpp"
#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <chrono>
#include <string>

namespace load_history_test {

using namespace posthorn;

struct sampled_broker : probed::virtual_broker {
  void sample() {
    node.run();
    node.broker().load().sample(++tick);
  }
  void restart_after(std::chrono::milliseconds down_for) {
    node.broker().load().save();
    c.reset();
    node.crash_and_restart(down_for);
    connect();
    node.broker().load().restore();
    tick = node.broker().context().clock.date() / load_tick_ms - 1;
    sample();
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

TEST_CASE("the history survives restarts for a day, with a gap for each", "[history]") {
  sampled_broker b;
  b.c->publish(b.declare("orders"), 10);
  b.sample();
  const auto first = b.tick;
  b.restart_after(std::chrono::hours{2});
  b.restart_after(std::chrono::hours{2});
  for (const auto& recorded : {b.of("orders"), b.node.broker().load().of_node()}) {
    CHECK(recorded.series.read(load_range::day, first).back().in == 10);
    REQUIRE(recorded.gaps.size() == 2);
    CHECK(recorded.gaps.front().first == first + 1);
    CHECK(recorded.gaps.back().last == b.tick - 1);
  }
  b.restart_after(std::chrono::hours{25});
  CHECK(b.of("orders").series.read(load_range::day, first).back().in == 0);
  CHECK(b.of("orders").gaps.size() == 1);
}

TEST_CASE("the overview's samples are saved by name, and older ones as means", "[history]") {
  constexpr std::int64_t hour = 3'600'000, now = 1000 * hour, start = now - 2 * hour;
  health_history health;
  health.restore({{"of_a_later_release", "connections"},
                  {{now - 25 * hour, now - 25 * hour, 1, {9, 9}},
                   {start, start + 20'000, 3, {9, 1}},
                   {start + 30'000, start + 30'000, 1, {9, 5}},
                   {start + 300'000, start + 300'000, 1, {9, 7}},
                   {now + hour, now + hour, 1, {9, 9}}}},
                 now);
  CHECK(health.since(0).size() == 5);
  const auto saved =
      decode_history(history_encoder{{.health = health.to_save(now)}}.finish()).value().node.health;
  const auto column = static_cast<std::size_t>(
      std::find(saved.names.begin(), saved.names.end(), "connections") - saved.names.begin());
  REQUIRE(saved.rows.size() == 2);
  CHECK(saved.rows[0].count == 4);
  CHECK(saved.rows[0].means.at(column) == 2);
  CHECK(saved.rows[1].means.at(column) == 7);
}

TEST_CASE("a truncated or altered history file is rejected", "[history]") {
  saved_node_load node;
  node.total.add(9'000'000, {1, 2, 3, {4, 0, 5}});
  const auto file = history_encoder{node}.finish();
  CHECK(decode_history(file).value().node.total.read(load_range::day, 9'000'000).back().latency[2] == 5);
  for (std::size_t at = 0; at < file.size(); ++at) {
    auto altered = file;
    altered[at] = static_cast<char>(altered[at] ^ 1);
    CHECK(!decode_history(altered));
    CHECK(!decode_history(file.substr(0, at)));
  }
}

}  // namespace load_history_test
