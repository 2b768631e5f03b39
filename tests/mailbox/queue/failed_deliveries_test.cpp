// What is known of failed deliveries when the node was killed, and how that comes about.
#include "mailbox/queue/mailbox.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace failed_deliveries_test {

using namespace posthorn;

namespace {

constexpr consumer_id one{1}, two{2};
using counts = std::vector<past_deliveries::returned_message>;

mailbox_rules limited(std::uint32_t times) {
  mailbox_rules rules;
  rules.delivery_limit = times;
  rules.dead_letter_exchange = "dlx";
  return rules;
}

envelope_ptr a_message() { return make_envelope("", "q", {}, true, std::vector<std::byte>(8)); }

// A mailbox, and a store that has what a killed node left of it: messages 1 to `count`, and these counts.
struct desk {
  explicit desk(std::uint64_t count, counts known = {}, mailbox_rules rules = limited(2)) {
    recovered_mailbox recovered;
    for (std::uint64_t at = 1; at <= count; ++at) recovered.count_message({at}, *a_message(), 0);
    if (!known.empty())
      recovered.deliveries =
          std::make_shared<past_deliveries>(past_deliveries{{UINT64_MAX}, std::move(known), true});
    box.emplace(true, mailbox_limits{}, recovered, std::move(rules));
  }

  // Those of the messages that wait for their notes are counted as well.
  std::vector<delivery> dispatch() {
    for (box->dispatch(fx); fx.load; box->dispatch(fx)) {
      const auto request = *std::exchange(fx.load, std::nullopt);
      std::vector<loaded_message> found;
      for (auto at = request.where.first.value; at <= request.where.last.value; ++at)
        found.push_back({{at}, a_message(), 0});
      box->on_loaded(found);
    }
    return std::exchange(fx.deliveries, {});
  }
  counts write() {
    auto batch = box->take_batch();
    if (!batch.empty()) box->on_committed(fx);
    return batch.counts;
  }
  static std::vector<sequence_range> at(std::uint64_t where) { return {{{where}, {where}}}; }

  std::optional<mailbox> box;
  effects fx;
};

}  // namespace

TEST_CASE("a first delivery is never noted, and a return is written with the next batch [49]", "[mailbox]") {
  desk d{0};
  std::vector<arrival> arrivals{{a_message(), {1}, 1}, {a_message(), {1}, 2}};
  d.box->publish(arrivals, d.fx);
  d.box->add_consumer({.id = one, .credit = 10'000});
  const auto got = d.dispatch();
  REQUIRE(got.size() == 2);
  CHECK_FALSE(got.front().waits_for_note);
  CHECK(d.write().empty());
  d.box->give_back(one, desk::at(1), d.fx, blame::yes);
  CHECK(d.write() == counts{{{1}, 1, 1}});
  CHECK_FALSE(d.dispatch().front().waits_for_note);
  d.box->acknowledge(one, desk::at(1), d.fx);
  d.box->acknowledge(one, desk::at(2), d.fx);
  CHECK(d.write() == counts{{{1}}});
  CHECK_FALSE(d.box->has_unsent());
}

TEST_CASE("what came back and went before the next batch is not written [49]", "[mailbox]") {
  desk d{0};
  std::vector<arrival> arrivals{{a_message(), {1}, 1}};
  d.box->publish(arrivals, d.fx);
  d.box->add_consumer({.id = one, .credit = 10'000});
  (void)d.dispatch();
  d.box->give_back(one, desk::at(1), d.fx, blame::yes);
  (void)d.dispatch();
  d.box->acknowledge(one, desk::at(1), d.fx);
  CHECK(d.box->take_batch().empty());
}

TEST_CASE("after a crash, a delivery waits for its note, and has failed if the node is killed again [49]",
          "[mailbox]") {
  counts known;
  for (std::uint16_t deaths = 0; deaths < 3; ++deaths) {
    desk d{2, known};
    d.box->add_consumer({.id = one, .prefetch = 1, .credit = 10'000});
    const auto got = d.dispatch();
    REQUIRE(got.size() == 1);
    CHECK(got.front().at == sequence{1});
    CHECK(got.front().attempts == deaths);
    CHECK(got.front().redelivered);
    CHECK(got.front().waits_for_note);
    known = d.write();
    CHECK(known == counts{{{1}, deaths, deaths, true}});
  }
  desk d{2, known};
  d.box->add_consumer({.id = one, .prefetch = 1, .credit = 10'000});
  const auto got = d.dispatch();
  REQUIRE(got.size() == 1);
  CHECK(got.front().at == sequence{2});
  REQUIRE(d.fx.dead_letters.size() == 1);
  CHECK(d.fx.dead_letters.front().at == sequence{1});
  CHECK(d.fx.dead_letters.front().why == death_reason::delivery_limit);
  CHECK(d.fx.dead_letters.front().failures == 3);
}

TEST_CASE("a message beyond its limit goes without anybody who could take it [49]", "[mailbox]") {
  desk d{3, {{{1}, 2, 2, true}, {{2}, 2, 2}, {{3}, 9, 9}}};
  CHECK(d.dispatch().empty());
  // Only what was handed out when the node was killed has failed since: the others were judged when they came back.
  REQUIRE(d.fx.dead_letters.size() == 1);
  CHECK(d.fx.dead_letters.front().at == sequence{1});
  CHECK(d.box->ready_count() == 2);
  d.box->on_dead_letter_routed({1}, d.fx);
  const auto written = d.write();
  CHECK(written == counts{{{1}}});
}

TEST_CASE("without a limit, nobody counts for the next crash [49]", "[mailbox]") {
  desk d{1, {}, {}};
  d.box->add_consumer({.id = one, .credit = 10'000});
  CHECK_FALSE(d.dispatch().front().waits_for_note);
  d.box->give_back(one, desk::at(1), d.fx, blame::yes);
  CHECK(d.box->take_batch().empty());
}

TEST_CASE("who may end the node gets one by one what may have ended it, and each retry is noted [49]",
          "[mailbox]") {
  desk d{2};
  d.box->add_consumer({.id = one, .prefetch = 10, .credit = 100'000, .may_end_node = true});
  std::vector<arrival> arrivals;
  for (std::uint64_t n = 1; n <= 5; ++n) arrivals.push_back({a_message(), {1}, n});
  d.box->publish(arrivals, d.fx);
  for (std::uint64_t at = 1; at <= 2; ++at) {
    const auto got = d.dispatch();
    REQUIRE(!got.empty());
    CHECK(got.front().at == sequence{at});
    CHECK(got.front().waits_for_note);
    // With the last one, what came later goes out as well.
    CHECK(got.size() == (at == 1 ? 1 : 6));
    CHECK(std::count_if(got.begin(), got.end(), [](const delivery& g) { return g.waits_for_note; }) == 1);
    d.box->finish(one, desk::at(at), d.fx);
  }
  d.write();
  d.box->give_back(one, desk::at(4), d.fx, blame::yes);
  const auto again = d.dispatch();
  REQUIRE(again.size() == 1);
  CHECK(again.front().waits_for_note);
  CHECK(d.write() == counts{{{4}, 1, 1, true}});
  // What is set aside has not failed.
  d.box->set_aside(one, two, desk::at(4));
  CHECK(d.write() == counts{{{4}, 1, 1}});
}

TEST_CASE("a purge takes what is known of failures with it [49]", "[mailbox]") {
  desk d{3, {{{1}, 1, 1}, {{3}, 1, 1}}};
  d.box->add_consumer({.id = one, .prefetch = 1, .credit = 10'000});
  (void)d.dispatch();
  CHECK(d.box->purge(d.fx) == 2);
  CHECK(d.write() == counts{{{1}, 1, 1, true}, {{3}}});
  d.box->acknowledge(one, desk::at(1), d.fx);
  CHECK(d.write() == counts{{{1}}});
}

TEST_CASE("after a crash, only the first delivery of a consumer can fail by the next crash [49]",
          "[mailbox]") {
  desk d{3};
  d.box->add_consumer({.id = one, .credit = 10'000});
  REQUIRE(d.dispatch().size() == 3);
  CHECK(d.write() == counts{{{1}, 0, 0, true}});
}

TEST_CASE("messages that were only prefetched do not use up their limit [49]", "[mailbox]") {
  auto rules = limited(2);
  rules.quorum = GENERATE(false, true);
  const int how = GENERATE(0, 1, 2);
  desk d{0, {}, rules};
  std::vector<arrival> arrivals{{a_message(), {1}, 1}, {a_message(), {1}, 2}, {a_message(), {1}, 3}};
  d.box->publish(arrivals, d.fx);
  const sequence_set all{{{1}, {3}}};
  const std::vector<sequence_range> behind{{{2}, {3}}};
  for (std::uint16_t round = 0; round < 3; ++round) {
    d.box->add_consumer({.id = one, .credit = 10'000});
    const auto got = d.dispatch();
    REQUIRE(got.size() == 3);
    CHECK(got.back().attempts == round);  // Clients are told of all failures.
    if (how == 1) {                       // as a link of AMQP 1.0 that fails
      d.box->cancel_consumer(one);
      d.box->fail(one, all.ranges(), d.fx, 0);
    } else if (how == 2) {  // as a consumer that gives back all before it stops
      d.box->fail(one, desk::at(1), d.fx, 0);
      if (round == 2) d.box->cancel_consumer(one);
      d.box->fail(one, behind, d.fx, 0);
    }
    d.box->release(one, all, d.fx, 0);
  }
  REQUIRE(d.fx.dead_letters.size() == 1);
  CHECK(d.fx.dead_letters.front().at == sequence{1});
  CHECK(d.box->ready_count() == 2);
  d.box->on_dead_letter_routed({1}, d.fx);
  CHECK(d.write() == counts{{{2}, 1, 3}, {{3}, 1, 3}});
}

TEST_CASE("a consumer that goes on is excused for no failure [49]", "[mailbox]") {
  desk d{0};
  std::vector<arrival> arrivals{{a_message(), {1}, 1}, {a_message(), {1}, 2}};
  d.box->publish(arrivals, d.fx);
  d.box->add_consumer({.id = one, .credit = 10'000});
  for (int round = 0; round < 3; ++round) {
    REQUIRE(d.dispatch().back().at == sequence{2});
    d.box->fail(one, desk::at(2), d.fx, 0);
  }
  REQUIRE(d.fx.dead_letters.size() == 1);
  CHECK(d.fx.dead_letters.front().at == sequence{2});
}

}  // namespace failed_deliveries_test
