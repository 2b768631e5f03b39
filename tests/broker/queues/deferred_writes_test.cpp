#include "broker/queues/writing/deferred_writes.hpp"

#include "broker/queues/replication/ack_linger.hpp"
#include "mailbox/queue/write_deadlines.hpp"
#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>

namespace deferred_writes_test {

using namespace posthorn;
using namespace posthorn::probed;
using namespace std::chrono_literals;

namespace {

// A queue whose consumer usually acks within a millisecond.
struct quick_queue : virtual_broker {
  quick_queue() { queue->response.note(1'000'000); }

  void publish(std::chrono::milliseconds delay_max) {
    queue->post(
        publish_batch{c->handle, c->id, {{message_of("text"), c->by, ++c->published}}, {}, delay_max});
    node.run();
  }
  void acknowledge(std::uint64_t at) {
    queue->post(answer_held{{{consumer, outcome::acknowledged, {{{at}, {at}}}}}, {}});
  }
  [[nodiscard]] std::int64_t written() { return node.broker().context().counters.messages_written->value(); }

  queue_handle queue = declare("q");
  consumer_id consumer = consume_from(queue, 2);
};

}  // namespace

TEST_CASE("a deferred message is delivered at once, and confirmed only when acked or written", "[queue]") {
  quick_queue b;
  b.publish(20ms);
  b.node.advance(15ms);
  b.publish(20ms);
  CHECK(b.taken().size() == 2);
  CHECK(b.settled() == 0);
  b.acknowledge(1);
  b.node.advance(15ms);
  CHECK(b.settled() == 1);
  CHECK(b.written() == 0);
  b.node.advance(6ms + deferred_writes::interval);
  CHECK(b.settled() == 2);
  CHECK(b.written() == 1);
  CHECK(b.node.broker().context().counters.ack_waits_expired->value() == 1);
}

TEST_CASE("an ack is stored while a later message waits", "[queue]") {
  quick_queue b;
  b.publish(0ms);
  b.publish(20ms);
  b.acknowledge(1);
  CHECK(b.settled() == 1);
  CHECK(b.written() == 1);
  CHECK(b.node.broker().context().store.survey(b.queue->id).value().count == 0);
}

TEST_CASE("a consumer that acks only after the confirm delays few publishes", "[queue]") {
  write_deadlines deadlines;
  unsigned delayed = 0;
  std::int64_t now = 1;
  for (std::uint64_t at = 1; at <= 10'000; ++at, ++now) {
    deadlines.add({{at}, {at}}, now, 1);
    if (const auto due = deadlines.next({at}, now); due != 0) {
      ++delayed;
      REQUIRE(deadlines.next({at}, now = due) == 0);
    }
  }
  CHECK(delayed > 1);
  CHECK(delayed < 20);
}

TEST_CASE("a queue stops deferring when waiting cannot pay", "[queue]") {
  quick_queue b;
  b.publish(20ms);
  REQUIRE(b.settled() == 0);
  SECTION("another publisher cannot wait") { b.publish(0ms); }
  SECTION("the consumer has become slow") {
    b.queue->response.note(1'000'000'000);
    b.publish(20ms);
  }
  SECTION("the consumer falls behind") {
    for (int count = 0; count < 4; ++count) b.publish(20ms);
  }
  CHECK(b.settled() == b.c->published);
  CHECK(b.written() == static_cast<std::int64_t>(b.c->published));
}

TEST_CASE("a deferred write outlasts the actors of the queue and the committer", "[queue]") {
  quick_queue b;
  b.publish(20ms);
  REQUIRE(b.settled() == 0);
  caf::anon_send_exit(b.queue->in.worker(), caf::exit_reason::kill);
  REQUIRE(b.node.broker().tree().kill("/journal"));
  b.node.run();
  b.node.advance(500ms);
  CHECK(b.settled() == 1);
  CHECK(b.written() == 1);
}

}  // namespace deferred_writes_test

TEST_CASE("the acks of a replicated queue wait long only while publishes arrive steadily", "[queue]") {
  using posthorn::ack_linger;
  ack_linger linger;
  for (std::int64_t now = 0; now <= 1000; now += 100) {
    CHECK(linger.time_at(now) == ack_linger::short_time);
    linger.on_append(now);
  }
  CHECK(linger.time_at(1199) == ack_linger::long_time);
  CHECK(linger.time_at(1200) == ack_linger::short_time);
  linger.on_append(1200);
  CHECK(linger.time_at(1201) == ack_linger::short_time);
}
