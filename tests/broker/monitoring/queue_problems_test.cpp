#include "broker/monitoring/queue_problems.hpp"

#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <chrono>
#include <deque>
#include <memory>
#include <set>
#include <string>

namespace queue_problems_test {

using namespace posthorn;
using codes = std::set<std::string>;

// A queue with one consumer, in virtual time.
struct consumed_queue {
  explicit consumed_queue(std::uint32_t prefetch, const field_table& arguments = {})
      : queue{b.declare("orders", arguments)} {
    consume request;
    request.by = b.c->id;
    request.consumer = {node_context::next_id<consumer_id>(b.node.broker().context().last_consumer), prefetch,
                        true, probed::plenty};
    if (queue->stream) request.reading = std::make_shared<const stream_reading>();
    const auto token = b.c->ask(queue, std::move(request));
    b.node.run();
    b.c->answer<done>(token);
  }

  // Publishes and acknowledges these numbers of messages each second. Returns all problems that were listed.
  codes run(int seconds, std::size_t in, std::size_t out) {
    codes seen;
    for (int second = 0; second < seconds; ++second) {
      if (in != 0) b.c->publish(queue, in, /*persistent=*/false);
      for (auto& one : b.taken()) unacked.push_back(std::move(one));
      const auto end = unacked.begin() + static_cast<std::ptrdiff_t>(std::min(out, unacked.size()));
      if (end != unacked.begin()) b.c->answer_for(queue, {unacked.begin(), end});
      unacked.erase(unacked.begin(), end);
      b.node.advance(std::chrono::seconds{1});
      for (const auto& one : b.node.broker().problems()) seen.emplace(to_string(one.what));
    }
    return seen;
  }

  probed::virtual_broker b;
  std::shared_ptr<queue_port> queue;
  std::deque<delivery> unacked;
};

TEST_CASE("a queue that grows behind a slow consumer is a problem until the consumer keeps up",
          "[problems]") {
  consumed_queue slow{GENERATE(20U, 0U)};
  CHECK(slow.run(55, 10, 5).empty());
  CHECK(slow.run(35, 10, 5) == codes{"growing"});
  const auto problems = slow.b.node.broker().problems();
  REQUIRE(problems.size() == 1);
  CHECK(problems[0].path == "orders");
  CHECK(problems[0].vhost == "/");
  CHECK(problems[0].reason.find(" to 450 messages in ") != std::string::npos);
  CHECK(problems[0].reason.ends_with("faster than 1 consumer handles them"));
  CHECK(remedy_of(problems[0]).starts_with("start more consumers"));
  slow.run(25, 10, 12);
  CHECK(slow.run(10, 10, 12).empty());
  CHECK(slow.queue->ready + slow.queue->held > 300);
}

TEST_CASE("a burst, a standing backlog and a few messages more are not a growing queue", "[problems]") {
  consumed_queue busy{20};
  SECTION("a burst that drains slowly") {
    busy.run(GENERATE(1, 10, 19), 2, 2);
    CHECK(busy.run(40, 30, 2).empty());
    CHECK(busy.run(120, 1, 2).empty());
  }
  SECTION("a standing backlog") {
    busy.run(1, 500, 0);
    CHECK(busy.run(150, 5, 5).empty());
  }
  SECTION("fewer than a hundred messages") { CHECK(busy.run(95, 2, 1).empty()); }
}

TEST_CASE("a queue that is stuck or fills up is not also listed as growing", "[problems]") {
  SECTION("stuck") { CHECK(consumed_queue{20}.run(120, 10, 0) == codes{"stuck"}); }
  SECTION("filling") {
    CHECK(consumed_queue{20, {{"x-max-length", field_value::of_long(5000)}}}.run(120, 10, 5) ==
          codes{"filling"});
  }
}

TEST_CASE("a stream that retains more and more messages is not a problem", "[problems]") {
  consumed_queue stream{20, {{"x-queue-type", field_value::of_string("stream")}}};
  CHECK(stream.run(120, 10, 5).empty());
  CHECK(stream.queue->ready == 1200);
}

}  // namespace queue_problems_test
