// The traffic with queues, used as something that is no connection would: no socket, no client, queues that only listen.
#include "gateway/core/queue_traffic.hpp"

#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <span>
#include <string>
#include <variant>
#include <vector>

namespace queue_traffic_test {

using namespace posthorn;
using namespace posthorn::gateway;

namespace {

// A queue that keeps what it is sent.
struct listening_queue {
  explicit listening_queue(std::uint64_t id) {
    auto made = std::make_shared<queue_definition>();
    made->id = mailbox_id{id};
    made->name = "q" + std::to_string(id);
    made->port = make_forwarding_port(made->id, made->name, [this](queue_message& message) {
      heard.push_back(std::move(message));
      return true;
    });
    known_as = std::move(made);
  }
  listening_queue(const listening_queue&) = delete;
  listening_queue& operator=(const listening_queue&) = delete;

  std::vector<queue_message> heard;
  queue_ptr known_as;
};

envelope_ptr a_message(std::size_t size = 0) {
  const std::string properties(2, '\0');
  envelope_builder made{"", "key", std::as_bytes(std::span{properties}), false, size};
  const std::string body(size, 'x');
  made.append_body(std::as_bytes(std::span{body}));
  return made.finish();
}

channel_holder a_consumer(std::uint64_t id, const listening_queue& of, std::string tag) {
  channel_holder made;
  made.id = consumer_id{id};
  made.queue = of.known_as;
  made.tag = std::move(tag);
  made.consuming = true;
  made.window = 1000;
  return made;
}

delivery a_delivery(std::uint64_t at) {
  delivery made;
  made.at = sequence{at};
  return made;
}

}  // namespace

TEST_CASE("publishes of several channels reach each queue as one message", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue one{1}, two{2};
  channel_traffic a, b;
  traffic.open(a);
  traffic.open(b);
  CHECK(traffic.publish(a, a_message(), {one.known_as, two.known_as}) == 1);
  CHECK(traffic.publish(a, a_message(), {one.known_as}) == 2);
  CHECK(traffic.publish(b, a_message(), {one.known_as}) == 1);
  CHECK(one.heard.empty());
  traffic.send();
  REQUIRE(one.heard.size() == 1);
  REQUIRE(two.heard.size() == 1);
  const auto& batch = std::get<publish_batch>(one.heard.front());
  REQUIRE(batch.messages.size() == 3);
  CHECK(batch.by == connection_id{7});
  CHECK(batch.messages[0].from == batch.messages[1].from);
  CHECK(batch.messages[1].from != batch.messages[2].from);
  traffic.send();
  CHECK(one.heard.size() == 1);
}

TEST_CASE("a publish is on its way until every queue has settled it", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue one{1}, two{2};
  channel_traffic c;
  traffic.open(c);
  traffic.publish(c, a_message(100), {one.known_as, two.known_as});
  traffic.count_in_flight();
  CHECK(traffic.in_flight() > 100);
  CHECK(budget.used() == traffic.in_flight());
  traffic.send();
  const auto from = std::get<publish_batch>(one.heard.front()).messages.front().from;
  int progress = 0;
  const auto on_progress = [&](channel_traffic& of, std::uint64_t count) {
    CHECK(&of == &c);
    CHECK(count == 1);
    ++progress;
  };
  traffic.settle(settled{{{from, 1, 1}}}, on_progress);
  CHECK(c.published.answered() == 0);
  traffic.settle(settled{{{from, 1, 1}}}, on_progress);
  CHECK(c.published.answered() == 1);
  CHECK(progress == 2);
  traffic.count_in_flight();
  CHECK(traffic.in_flight() == 0);
  CHECK(budget.used() == 0);
}

TEST_CASE("more than 16 MiB on their way are too much until half of it is settled", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue queue{1};
  channel_traffic c;
  traffic.open(c);
  for (int i = 0; i < 17; ++i) traffic.publish(c, a_message(std::size_t{1} << 20), {queue.known_as});
  CHECK(traffic.is_full());
  traffic.send();
  const auto from = std::get<publish_batch>(queue.heard.front()).messages.front().from;
  const auto ignore = [](channel_traffic&, std::uint64_t) {};
  traffic.settle(settled{{{from, 1, 8}}}, ignore);
  CHECK(traffic.is_full());
  traffic.settle(settled{{{from, 9, 10}}}, ignore);
  CHECK_FALSE(traffic.is_full());
}

TEST_CASE("two large messages may be on their way at once, and no third", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue queue{1};
  channel_traffic c;
  traffic.open(c);
  const auto large = a_message(std::size_t{16} << 20);
  traffic.publish(c, large, {queue.known_as});
  CHECK_FALSE(traffic.is_full());
  traffic.publish(c, large, {queue.known_as});
  CHECK(traffic.is_full());
  traffic.send();
  const auto from = std::get<publish_batch>(queue.heard.front()).messages.front().from;
  traffic.settle(settled{{{from, 1, 1}}}, [](channel_traffic&, std::uint64_t) {});
  CHECK_FALSE(traffic.is_full());
}

TEST_CASE("answers to neighbours are one range, and an idle fetcher is forgotten", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue queue{1};
  channel_traffic c;
  traffic.open(c);
  auto fetcher = a_consumer(5, queue, "");
  fetcher.consuming = false;
  const auto index = traffic.add(c, std::move(fetcher));
  for (std::uint64_t at = 1; at <= 4; ++at)
    CHECK(queue_traffic::enter_delivery(c, index, a_delivery(at)) == at);
  CHECK(traffic.answer(c, 3, true, outcome::acknowledged) == 3);
  CHECK_FALSE(traffic.answer(c, 3, false, outcome::acknowledged).has_value());
  CHECK(traffic.find(consumer_id{5}) != nullptr);
  CHECK(traffic.answer(c, 4, false, outcome::acknowledged) == 1);
  CHECK(traffic.find(consumer_id{5}) == nullptr);
  traffic.send();
  REQUIRE(queue.heard.size() == 1);
  const auto& answers = std::get<answer_held>(queue.heard.front()).answers;
  REQUIRE(answers.size() == 1);
  REQUIRE(answers.front().which.size() == 1);
  CHECK(answers.front().which.front().first == sequence{1});
  CHECK(answers.front().which.front().last == sequence{4});
}

TEST_CASE("credit is granted when a quarter of a consumer's window has left", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue queue{1};
  channel_traffic c;
  traffic.open(c);
  const auto index = traffic.add(c, a_consumer(5, queue, "tag"));
  const auto no_reply = [](channel_traffic&, std::int64_t) { FAIL("it has a queue"); };
  traffic.owe_credit(c.holders[index], 200);
  CHECK_FALSE(traffic.owes_credit());
  traffic.owe_credit(c.holders[index], 100);
  REQUIRE(traffic.owes_credit());
  traffic.grant_credit(no_reply);
  traffic.send();
  REQUIRE(queue.heard.size() == 1);
  const auto& grants = std::get<answer_held>(queue.heard.front()).grants;
  REQUIRE(grants.size() == 1);
  CHECK(grants.front().bytes == 300);
}

TEST_CASE("a channel that ends gives back what its consumers hold", "[queue_traffic]") {
  publish_budget budget;
  queue_traffic traffic{connection_id{7}, {}, budget};
  listening_queue queue{1};
  channel_traffic c;
  traffic.open(c);
  traffic.add(c, a_consumer(5, queue, "a"));
  traffic.add(c, a_consumer(6, queue, "b"));
  traffic.publish(c, a_message(), {queue.known_as});
  traffic.send();
  traffic.close(c);
  REQUIRE(queue.heard.size() == 2);
  CHECK(std::get<release_holders>(queue.heard.back()).holders == std::vector{consumer_id{5}, consumer_id{6}});
  CHECK(traffic.find(consumer_id{5}) == nullptr);
  CHECK(traffic.in_flight() == 0);
  const auto from = std::get<publish_batch>(queue.heard.front()).messages.front().from;
  traffic.settle(settled{{{from, 1, 1}}},
                 [](channel_traffic&, std::uint64_t) { FAIL("nobody waits for it any more"); });
}

}  // namespace queue_traffic_test
