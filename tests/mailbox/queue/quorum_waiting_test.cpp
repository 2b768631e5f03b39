// What a quorum queue keeps for later: dead letters until there is a way, messages until their retry; and consumers that
// take too long.
#include "mailbox/queue/mailbox.hpp"

#include <catch2/catch_test_macros.hpp>

#include <chrono>
#include <optional>
#include <utility>
#include <vector>

namespace quorum_waiting_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

constexpr consumer_id one{1}, two{2};

mailbox_rules quorum_rules() {
  mailbox_rules rules;
  rules.quorum = true;
  return rules;
}

struct desk {
  explicit desk(mailbox_rules rules, mailbox_limits limits = {}) : box{true, limits, {}, std::move(rules)} {}

  void publish(std::int64_t now) {
    const std::vector<std::byte> body(8);
    std::vector<arrival> arrivals{{make_envelope("", "q", {}, true, body), {1}, ++published}};
    box.publish(arrivals, fx, now);
  }
  void consume(consumer_id id, std::optional<std::chrono::milliseconds> timeout = std::nullopt) {
    box.add_consumer({.id = id, .prefetch = 1, .credit = 10'000, .timeout = timeout});
  }
  std::size_t deliveries(std::int64_t now) {
    box.dispatch(fx, now);
    taken = std::exchange(fx.deliveries, {});
    return taken.size();
  }

  mailbox box;
  effects fx;
  std::uint64_t published = 0;
  std::vector<delivery> taken;  // since the last look
  const std::vector<sequence_range> first{{{1}, {1}}};
};

}  // namespace

TEST_CASE("a consumer that takes too long is none any more, and a late answer does nothing [54]",
          "[mailbox]") {
  desk d{quorum_rules(), {.consumer_timeout = 1000ms}};
  d.consume(one);
  d.publish(0);
  REQUIRE(d.deliveries(0) == 1);
  CHECK(d.box.next_expiry() == 1000);
  CHECK(d.deliveries(999) == 0);
  CHECK(d.fx.timeouts.empty());
  CHECK(d.deliveries(1000) == 0);
  CHECK(d.fx.timeouts == std::vector{one});
  CHECK(d.box.ready_count() == 1);
  CHECK(d.box.consumer_count() == 0);
  CHECK(d.box.told_consumer_count() == 0);
  CHECK(d.box.next_expiry() == std::nullopt);
  d.box.acknowledge(one, d.first, d.fx);
  CHECK(d.box.ready_count() == 1);
  CHECK(d.deliveries(1001) == 0);
  d.consume(two);
  REQUIRE(d.deliveries(1001) == 1);
  CHECK(d.taken.front().attempts == 0);
  CHECK(d.taken.front().returns == 1);
  d.box.acknowledge(one, d.first, d.fx);
  CHECK(d.box.held_count() == 1);
  d.box.acknowledge(two, d.first, d.fx);
  CHECK(d.box.ready_count() + d.box.held_count() == 0);
}

TEST_CASE("a consumer that takes too long for one message goes on holding the others [54]", "[mailbox]") {
  desk d{quorum_rules(), {.consumer_timeout = 1000ms}};
  d.box.add_consumer({.id = one, .prefetch = 2, .credit = 10'000});
  d.publish(0);
  REQUIRE(d.deliveries(0) == 1);
  d.publish(500);
  REQUIRE(d.deliveries(500) == 1);
  CHECK(d.deliveries(1000) == 0);
  CHECK(d.fx.timeouts == std::vector{one});
  CHECK(d.box.held_count() == 1);
  // It is told once, and what it still holds has its own time.
  CHECK(d.deliveries(1500) == 0);
  CHECK(d.fx.timeouts == std::vector{one});
  CHECK(d.box.held_count() == 0);
  CHECK(d.box.ready_count() == 2);
}

TEST_CASE("the consumer's own timeout counts before the queue's, and the queue's before the node's [54]",
          "[mailbox]") {
  auto rules = quorum_rules();
  rules.consumer_timeout = 100ms;
  desk d{rules, {.consumer_timeout = 5ms}};
  d.consume(one, 1000ms);
  d.publish(0);
  REQUIRE(d.deliveries(0) == 1);
  CHECK(d.deliveries(999) + d.fx.timeouts.size() == 0);
  d.consume(two);
  CHECK(d.deliveries(1000) == 1);
  CHECK(d.deliveries(1099) == 0);
  CHECK(d.fx.timeouts == std::vector{one});
  CHECK(d.deliveries(1100) == 0);
  CHECK(d.fx.timeouts == std::vector{one, two});
}

TEST_CASE("another timeout by a policy counts for what is held already [54]", "[mailbox]") {
  desk d{quorum_rules()};
  d.consume(one);
  d.publish(0);
  REQUIRE(d.deliveries(0) == 1);
  CHECK(d.box.next_expiry() == std::nullopt);
  auto rules = quorum_rules();
  rules.consumer_timeout = 50ms;
  d.box.change_rules(rules, 100);
  CHECK(d.deliveries(149) + d.fx.timeouts.size() == 0);
  CHECK(d.deliveries(150) == 0);
  CHECK(d.fx.timeouts == std::vector{one});
}

TEST_CASE("a dead letter without a way stays, and comes out again [64]", "[mailbox]") {
  auto rules = quorum_rules();
  rules.dead_letter_exchange = "dlx";
  rules.at_least_once = true;
  rules.length_max = 0;
  rules.on_overflow = mailbox_rules::overflow::reject_publish;
  desk d{rules, {.dead_letter_retry = 100ms}};
  d.consume(one);
  d.publish(0);
  REQUIRE(d.deliveries(0) == 1);
  d.box.reject(one, d.first, d.fx);
  REQUIRE(d.fx.dead_letters.size() == 1);
  CHECK(d.fx.dead_letters.front().waits());
  CHECK(d.box.waiting_dead_count() == 1);
  d.fx.clear();
  d.box.on_dead_letter_unroutable({1}, 0);
  CHECK(d.box.next_expiry() == 100);
  // It counts towards the limit.
  d.publish(10);
  REQUIRE(d.fx.settlements.size() == 1);
  CHECK(d.fx.settlements.front().rejected);
  CHECK(d.box.purge(d.fx) == 0);
  d.fx.clear();
  CHECK(d.deliveries(99) + d.fx.dead_letters.size() == 0);
  CHECK(d.deliveries(100) == 0);
  REQUIRE(d.fx.dead_letters.size() == 1);
  CHECK(d.fx.dead_letters.front().why == death_reason::rejected);
  d.box.on_dead_letter_routed({1}, d.fx);
  CHECK(d.box.waiting_dead_count() == 0);
  CHECK(d.box.next_expiry() == std::nullopt);
  CHECK(d.box.take_batch().moves);
}

TEST_CASE("what fails waits longer each time, and no longer than it may [67]", "[mailbox]") {
  auto rules = quorum_rules();
  rules.retry = mailbox_rules::delayed_retry::all;
  rules.retry_min = 10ms;
  rules.retry_max = 25ms;
  desk d{rules};
  d.consume(one);
  d.publish(0);
  std::int64_t now = 0;
  // Only what failed makes it longer.
  for (const auto& [why, delay] : {std::pair<blame, std::int64_t>{blame::no, 10},
                                   {blame::yes, 10},
                                   {blame::yes, 20},
                                   {blame::no, 20},
                                   {blame::yes, 25},
                                   {blame::yes, 25}}) {
    REQUIRE(d.deliveries(now) == 1);
    d.box.give_back(one, d.first, d.fx, why, now);
    CHECK(d.box.delayed_count() == 1);
    CHECK(d.box.ready_count() == 0);
    CHECK(d.box.next_expiry() == now + delay);
    CHECK(d.deliveries(now + delay - 1) == 0);
    now += delay;
  }
}

TEST_CASE("messages that failed together come again one after the other", "[mailbox]") {
  auto rules = quorum_rules();
  rules.retry = mailbox_rules::delayed_retry::failed;
  rules.retry_min = 1000ms;
  rules.retry_jitter = 0.2;
  desk d{rules};
  constexpr std::size_t count = 50;
  d.box.add_consumer({.id = one, .credit = 1 << 30});
  for (std::size_t n = 0; n < count; ++n) d.publish(0);
  REQUIRE(d.deliveries(0) == count);
  const std::vector<sequence_range> all{{{1}, {count}}};
  d.box.give_back(one, all, d.fx, blame::yes, 0);
  CHECK(d.deliveries(999) == 0);
  const auto first_half = d.deliveries(1100);
  CHECK(first_half > count / 4);
  CHECK(first_half < count * 3 / 4);
  const auto second_half = d.deliveries(1200);
  CHECK(first_half + second_half == count);
}

TEST_CASE("without a maximum, each retry comes after the same time [67]", "[mailbox]") {
  auto rules = quorum_rules();
  rules.retry = mailbox_rules::delayed_retry::all;
  rules.retry_min = 10ms;
  desk d{rules};
  d.consume(one);
  d.publish(0);
  for (std::int64_t now = 0; now < 50; now += 10) {
    REQUIRE(d.deliveries(now) == 1);
    d.box.give_back(one, d.first, d.fx, blame::yes, now);
    CHECK(d.box.next_expiry() == now + 10);
  }
}

TEST_CASE("a consumer of a quorum queue that asks for no limit holds at most 2,000 [44]", "[mailbox]") {
  for (const bool quorum : {true, false}) {
    mailbox box{true, {}, {}, mailbox_rules{.quorum = quorum}};
    effects fx;
    std::vector<arrival> many;
    for (std::uint64_t n = 1; n <= 3000; ++n) many.push_back({make_envelope("x", "k", {}, true, {}), {1}, n});
    box.publish(many, fx);
    box.add_consumer({.id = one, .credit = 1 << 30});
    box.dispatch(fx, 0);
    CHECK(fx.deliveries.size() == (quorum ? 2000 : 3000));
  }
}

TEST_CASE("the consumers of a group get no more than there is room for all of them [44]", "[mailbox]") {
  for (const auto dispatch : {balance_algorithm::round_robin, balance_algorithm::weighted_round_robin}) {
    mailbox box{true, {}, {}, mailbox_rules{.dispatch = dispatch}};
    effects fx;
    const auto publish = [&](std::size_t count) {
      std::vector<arrival> many;
      for (std::size_t n = 1; n <= count; ++n)
        many.push_back({make_envelope("x", "k", {}, true, {}), {1}, n});
      box.publish(many, fx);
    };
    const auto get = [&] {
      box.dispatch(fx, 0);
      return std::exchange(fx.deliveries, {}).size();
    };
    box.add_consumer({.id = one, .credit = 1 << 30, .group = 1});
    box.add_consumer({.id = two, .prefetch = 3, .credit = 1 << 30});
    publish(10);
    CHECK(get() == 3);
    CHECK(box.wanted_room(1) == 7);
    CHECK(box.join_group(two, 1) == 3);
    CHECK(get() == 0);
    box.set_room(1, 2);
    CHECK(get() == 2);
    CHECK(box.room(1) == 0);
    CHECK(box.wanted_room(1) == 5);
    box.acknowledge(two, std::vector<sequence_range>{{{1}, {10}}}, fx);
    CHECK(get() == 0);
    box.set_room(1, 100);
    CHECK(get() == 5);
    CHECK(box.room(1) == 95);
    CHECK(box.wanted_room(1) == 0);
    CHECK(box.wanted_room(1, 4) == 4);
    box.release(one);
    CHECK(box.has_group(1));
    box.release(two);
    CHECK_FALSE(box.has_group(1));
  }
}

}  // namespace quorum_waiting_test
