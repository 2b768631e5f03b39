#include "durable/requests/call_table.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>

#include <map>
#include <random>
#include <string>

namespace call_table_test {

using namespace posthorn;

namespace {

struct keyed_call {
  std::string actor = "account/7", key = "k";
};
using keyed_table = call_table<keyed_call>;
using moments = std::vector<std::int64_t>;

envelope_ptr a_reply() {
  constexpr std::byte no_properties[2]{};
  return make_envelope("", "clients/1", no_properties, /*persistent=*/false, {});
}

bool says(const keyed_table::step& step, call_event what) { return step && step.what == what; }

// Returns the times of the repeats.
moments repeats_between(keyed_table& calls, std::int64_t from, std::int64_t to) {
  moments out;
  for (auto now = from; now <= to; ++now) {
    while (const auto step = calls.next(now)) {
      if (step.what != call_event::repeat) continue;
      out.push_back(now);
      calls.on_repeated(step.id, now);
    }
  }
  return out;
}

// Makes random events, and checks each step against what has happened to its call.
class random_owner {
public:
  explicit random_owner(unsigned seed) : random_{seed} {}

  void act() {
    const auto id = 1 + random_() % (calls_.size() + 1);
    switch (random_() % 4) {
      case 0: return start();
      case 1: return settle(id, random_() % 8 == 0);
      case 2: return answer(id);
      default: return advance(static_cast<std::int64_t>(random_() % 40));
    }
  }

  void finish() {
    for (const auto& named : calls_) settle(named.first, false);
    advance(10'000);
    for (const auto& named : calls_) CHECK(named.second.has_ended);
    CHECK(table_.size() == 0);
    (void)table_.receipts().take_due(wait_terms::never);
    CHECK(!table_.take_timer(now_, 1));
  }

private:
  struct history {
    wait_terms terms{};
    bool is_settled = false, is_confirmed = false, has_reply = false, has_ended = false;
  };

  void start() {
    const std::uint64_t id = calls_.size() + 1;
    const auto goal = static_cast<call_goal>(random_() % 3);
    const wait_terms terms{.goal = goal,
                           .deadline = now_ + static_cast<std::int64_t>(random_() % 3000),
                           .delay_min = goal == call_goal::reply ? 50 : 0,
                           .is_confirm_reported = true,
                           .needs_receipt = goal == call_goal::reply};
    calls_[id].terms = terms;
    table_.start(id, {std::to_string(id), "k"}, terms, now_);
    table_.on_sent(id, id);
  }

  void settle(std::uint64_t id, bool is_rejected) {
    if (const auto found = calls_.find(id); found != calls_.end() && !found->second.is_settled) {
      found->second.is_settled = true;
      found->second.is_confirmed = !is_rejected;
    }
    check(table_.on_settled(id, is_rejected, now_));
  }

  void answer(std::uint64_t id) {
    if (const auto found = calls_.find(id); found != calls_.end() && !found->second.has_ended)
      found->second.has_reply = true;
    check(table_.on_reply(id, a_reply(), now_));
  }

  void advance(std::int64_t by) {
    now_ += by;
    while (const auto step = table_.next(now_)) check(step);
    for (const auto& named : calls_) {
      const auto& call = named.second;
      if (call.terms.goal == call_goal::reply && call.terms.deadline <= now_ && !call.has_ended)
        FAIL("a call has missed its deadline");
    }
    for (const auto& receipt : table_.receipts().take_due(now_)) {
      const auto& call = calls_.at(std::stoull(receipt.actor));
      REQUIRE((call.has_reply && call.is_confirmed && receipt.keys == "k"));
    }
  }

  void check(const keyed_table::step& step) {
    if (!step) return;
    auto& call = calls_.at(step.id);
    REQUIRE(!call.has_ended);
    if (step.what == call_event::repeat) {
      REQUIRE((call.is_confirmed && !call.has_reply));
      return table_.on_repeated(step.id, now_);
    }
    call.has_ended = true;
    if (step.what == call_event::rejected) {
      REQUIRE((call.is_settled && !call.is_confirmed));
      return;
    }
    REQUIRE((call.is_confirmed || call.terms.goal == call_goal::reply));
    REQUIRE(static_cast<bool>(step.reply) == call.has_reply);
    if (step.what == call_event::timed_out) REQUIRE(call.terms.deadline <= now_);
  }

  std::mt19937 random_;
  keyed_table table_;
  std::map<std::uint64_t, history> calls_;
  std::int64_t now_ = 0;
};

}  // namespace

TEST_CASE("a call is repeated with a delay that doubles up to its maximum, until its deadline",
          "[call_table]") {
  keyed_table calls;
  calls.start(1, {}, {.deadline = 1200, .delay_min = 100, .delay_max = 400}, 0);
  CHECK(repeats_between(calls, 0, 1199) == moments{100, 300, 700, 1100});
  CHECK(says(calls.next(1200), call_event::timed_out));
  CHECK(!calls.on_reply(1, a_reply(), 1201));
}

TEST_CASE("a call is not repeated while its publish is unconfirmed", "[call_table]") {
  keyed_table calls;
  calls.start(1, {}, {.delay_min = 100, .is_confirm_reported = true, .repeats_if_rejected = true}, 0);
  calls.on_sent(1, 7);
  CHECK(repeats_between(calls, 0, 1000).empty());
  CHECK(!calls.on_settled(7, /*is_rejected=*/true, 1000));
  CHECK(repeats_between(calls, 1000, 1200) == moments{1100});
}

TEST_CASE("a reply ends its call at once, but its receipt waits for the confirm", "[call_table]") {
  keyed_table calls;
  calls.start(1, {}, {.is_confirm_reported = true, .needs_receipt = true}, 0);
  calls.on_sent(1, 7);
  CHECK(says(calls.on_reply(1, a_reply(), 1), call_event::completed));
  CHECK(calls.receipts().take("account/7").empty());
  CHECK(!calls.on_settled(7, /*is_rejected=*/false, 2));
  CHECK(calls.receipts().take("account/7") == "k");
}

TEST_CASE("a call for a status outlasts its deadline until it is confirmed", "[call_table]") {
  keyed_table calls;
  for (const std::uint64_t id : {1U, 2U}) {
    calls.start(id, {}, {.goal = call_goal::status, .deadline = 10, .is_confirm_reported = true}, 0);
    calls.on_sent(id, id);
  }
  CHECK(says(calls.on_settled(1, /*is_rejected=*/false, 5), call_event::repeat));
  CHECK(calls.next(10).id == 1);
  CHECK(!calls.next(10));
  CHECK(says(calls.on_settled(2, /*is_rejected=*/false, 20), call_event::timed_out));
}

TEST_CASE("lost replies make each call due, also for the leader that got its last repeat", "[call_table]") {
  keyed_table calls;
  calls.start(1, {}, {}, 0);
  calls.on_repeated(1, 0, node_number{2});
  CHECK(!calls.is_new_leader(1, node_number{2}));
  CHECK(calls.is_new_leader(1, node_number{3}));
  calls.on_replies_lost(5);
  CHECK(calls.is_new_leader(1, node_number{2}));
  CHECK(repeats_between(calls, 5, 1000) == moments{5});
}

TEST_CASE("calls share a timer, unless one is due before it", "[call_table]") {
  keyed_table calls;
  calls.start(1, {}, {.deadline = 95}, 0);
  CHECK(calls.take_timer(0, 20) == 100);
  calls.start(2, {}, {.deadline = 85}, 0);
  CHECK(!calls.take_timer(0, 20));
  calls.start(3, {}, {.deadline = 30}, 0);
  CHECK(calls.take_timer(0, 20) == 40);
  calls.on_timer();
  CHECK(calls.next(40).id == 3);
  CHECK(!calls.take_timer(40, 20));
}

TEST_CASE("only a whole number is the id of a call", "[call_table]") {
  CHECK(call_id_in("42") == 42);
  for (const auto* text : {"", "42x", "-1", "99999999999999999999"}) CHECK(call_id_in(text) == 0);
}

TEST_CASE("each call ends once, in any order of confirms, replies and timeouts", "[call_table]") {
  const auto seed = GENERATE(range(1U, 11U));
  CAPTURE(seed);
  random_owner owner{seed};
  for (int count = 0; count < 1500; ++count) owner.act();
  owner.finish();
}

}  // namespace call_table_test
