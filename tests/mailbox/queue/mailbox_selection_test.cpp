// Turns, limits and expiry of consumers with a selector. mailbox_repair_test.cpp has random histories with a store.
#include "mailbox/message/properties.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/stream/stream_log.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace mailbox_selection_test {

using namespace posthorn;

// Each letter is the type of one message.
std::vector<arrival> of_types(const std::string& letters) {
  std::vector<arrival> out;
  for (const auto letter : letters) {
    basic_properties properties;
    properties.type = std::string(1, letter);
    std::string encoded;
    encode_properties(properties, encoded);
    out.push_back({make_envelope("", "q", std::as_bytes(std::span{encoded}), true, {})});
  }
  return out;
}

consumer_spec taking(std::uint64_t id, const std::string& type, std::int64_t priority = 0) {
  return {.id = {id},
          .credit = INT32_MAX,
          .priority = priority,
          .selector = message_selector::parse(type.empty() ? "" : "JMSType = '" + type + "'").value()};
}

struct selecting_queue {
  mailbox box;
  effects fx;
  scan_budget budget;

  explicit selecting_queue(std::initializer_list<consumer_spec> consumers, const mailbox_rules& rules = {})
      : box{true, {}, {}, rules} {
    for (const auto& one : consumers) box.add_consumer(one);
  }
  // Publishes, and returns the deliveries of one step as "consumer:sequence ".
  std::string step(const std::string& letters = {}, std::int64_t now = 1) {
    fx.clear();
    budget = {};
    auto messages = of_types(letters);
    box.publish(messages, fx, now);
    box.select(mailbox::select_pass::before_dispatch, budget, {}, fx, now);
    box.dispatch(fx, now);
    box.select(mailbox::select_pass::after_dispatch, budget, {}, fx, now);
    std::string out;
    for (const auto& d : fx.deliveries)
      out += std::to_string(d.to.value) + ':' + std::to_string(d.at.value) + ' ';
    return out;
  }
};

TEST_CASE("selecting consumers take turns, before plain ones of the same priority", "[selector]") {
  selecting_queue q{taking(1, ""), taking(2, "a"), taking(3, "a")};
  CHECK(q.step("baaa") == "2:2 3:3 2:4 1:1 ");
  CHECK(q.step("a") == "3:5 ");
  auto urgent = taking(4, "", 1);
  urgent.prefetch = 1;
  q.box.cancel_consumer({1});
  q.box.add_consumer(urgent);
  CHECK(q.step("aa") == "4:6 2:7 ");
}

TEST_CASE("a step scans 1,000 messages, and no message is scanned again", "[selector]") {
  selecting_queue q{taking(1, "a")};
  CHECK(q.step(std::string(1500, 'b') + 'a').empty());
  CHECK(q.budget.count == 1000);
  CHECK(q.box.next_expiry() == 0);
  CHECK(q.step() == "1:1501 ");
  CHECK_FALSE(q.box.next_expiry());
  const sequence_range held[] = {{{1501}, {1501}}};
  q.box.give_back({1}, held);
  CHECK(q.step("a") == "1:1501 1:1502 ");
  CHECK(q.budget.count == 2);
}

TEST_CASE("only the single active consumer selects", "[selector]") {
  mailbox_rules rules;
  rules.single_active = true;
  selecting_queue q{{taking(1, "a"), taking(2, "b"), taking(3, "")}, rules};
  CHECK(q.step("cba") == "1:3 ");
  q.box.cancel_consumer({1});
  CHECK(q.step() == "2:2 ");
  q.box.cancel_consumer({2});
  CHECK(q.step() == "3:1 ");
}

TEST_CASE("a selector takes no expired message, and a delivery has its expiry", "[selector]") {
  mailbox_rules rules;
  rules.message_ttl = std::chrono::milliseconds{10};
  selecting_queue q{{}, rules};
  q.step("a", 1);
  q.box.add_consumer(taking(1, "a"));
  REQUIRE(q.step("a", 11) == "1:2 ");
  CHECK(q.fx.deliveries[0].expires_at == 21);
}

TEST_CASE("a selector of a replicated mailbox waits for the commit", "[selector]") {
  selecting_queue q{taking(1, "a")};
  q.box.hand_out_written_only();
  q.box.replicate(false);
  CHECK(q.step("ba").empty());
  (void)q.box.take_batch();
  q.box.on_committed(q.fx);
  CHECK(q.step() == "1:2 ");
}

TEST_CASE("a selector that has seen everything wants none of its channel's prefetch limit", "[selector]") {
  auto limited = taking(1, "a");
  limited.group = 1;
  selecting_queue q{limited};
  CHECK(q.step("ba").empty());
  CHECK(q.box.wanted_room(1) == 2);
  q.box.set_room(1, 2);
  CHECK(q.step() == "1:2 ");
  CHECK(q.box.wanted_room(1) == 0);
}

TEST_CASE("a stream's reader selects within the same budget", "[selector]") {
  stream_log log{stream_rules{}};
  effects fx;
  log.add_reader(taking(1, "a"), {});
  auto messages = of_types(std::string(1500, 'b') + 'a');
  log.publish(messages, 1);
  (void)log.take_batch();
  log.on_committed(fx, 1);
  log.dispatch(fx);
  CHECK(std::exchange(log.budget(), {}).count == 1000);
  log.dispatch(fx);
  REQUIRE(fx.deliveries.size() == 1);
  CHECK(fx.deliveries[0].at.value == 1501);
}

}  // namespace mailbox_selection_test
