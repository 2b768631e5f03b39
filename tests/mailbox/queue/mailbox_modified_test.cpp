// Message credit, and the annotations and delays of modified messages.
#include "mailbox/queue/browser.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <catch2/catch_test_macros.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace mailbox_modified_test {

using namespace posthorn;

namespace {

constexpr consumer_id one{1}, two{2};
constexpr std::int64_t plenty = 1 << 30;
using numbers = std::vector<std::uint64_t>;

std::vector<sequence_range> only(std::uint64_t at) { return {{{at}, {at}}}; }

envelope_ptr a_message() {
  return make_envelope("", "q", std::vector<std::byte>(2), true, std::vector<std::byte>(8));
}

// An AMQP 1.0 map with one symbol and one string.
std::string annotation(const std::string& key, const std::string& value) {
  const auto sized = [](char code, const std::string& content) {
    return std::string{code, '\0', '\0', static_cast<char>(content.size() >> 8U),
                       static_cast<char>(content.size())} +
           content;
  };
  return sized('\xd1', std::string{'\0', '\0', '\0', '\2'} + sized('\xb3', key) + sized('\xb1', value));
}

bool has_text(const envelope& message, std::string_view text) {
  const auto properties = message.properties();
  return std::string_view{reinterpret_cast<const char*>(properties.data()), properties.size()}.find(text) !=
         std::string_view::npos;
}

std::vector<loaded_message> read_stored(const load_request& request) {
  std::vector<loaded_message> found;
  for (auto at = request.where.first; at <= request.where.last && found.size() < request.count_max;
       ++at.value)
    found.push_back({at, a_message(), 0});
  return found;
}

// A mailbox that starts with stored messages.
struct stored_queue {
  explicit stored_queue(std::uint64_t count, mailbox_rules rules = {}, past_deliveries known = {},
                        mailbox_limits limits = {})
      : box{true, limits, recovered(count, std::move(known)), std::move(rules)} {}

  static recovered_mailbox recovered(std::uint64_t count, past_deliveries known) {
    recovered_mailbox out;
    for (std::uint64_t at = 1; at <= count; ++at) out.count_message({at}, *a_message(), 0);
    out.deliveries = std::make_shared<past_deliveries>(std::move(known));
    return out;
  }

  numbers dispatch(std::int64_t now = 0) {
    scan_budget budget;
    box.select(mailbox::select_pass::before_dispatch, budget, read_stored, fx, now);
    for (box.dispatch(fx, now); fx.load; box.dispatch(fx, now)) {
      auto found = read_stored(*std::exchange(fx.load, std::nullopt));
      box.on_loaded(found);
    }
    got = std::exchange(fx.deliveries, {});
    numbers out;
    for (const auto& each : got) out.push_back(each.at.value);
    return out;
  }

  bool requeue(std::uint64_t at, const modification& change) {
    const bool is_complete = box.modify(one, only(at), change);
    box.give_back(one, only(at), fx, blame::no, 0);
    return is_complete;
  }

  std::vector<past_deliveries::returned_message> write() {
    auto batch = box.take_batch();
    box.on_committed(fx);
    return batch.counts;
  }

  mailbox box;
  effects fx;
  std::vector<delivery> got;
};

}  // namespace

TEST_CASE("a consumer gets messages up to its credit, and holds none back", "[mailbox]") {
  for (const bool is_quorum : {false, true}) {
    stored_queue q{4, {.quorum = is_quorum}};
    q.box.add_consumer({.id = one, .credit = plenty, .priority = 5, .sent_max = 0});
    CHECK(q.dispatch().empty());
    q.box.set_sent_max(one, 2);
    CHECK(q.dispatch() == numbers{1, 2});
    q.box.acknowledge(one, only(1), q.fx);
    q.box.set_sent_max(one, 2);
    CHECK(q.dispatch().empty());
    q.box.return_unsent(one, only(2), 0);
    q.box.add_consumer({.id = two, .credit = plenty});
    REQUIRE(q.dispatch() == numbers{2, 3, 4});
    CHECK((!q.got[0].redelivered && q.got[0].returns == 0));
  }
}

TEST_CASE("a drain waits for byte credit, and for a selector's scan", "[mailbox]") {
  stored_queue q{scan_budget::count_max + 10};
  q.box.add_consumer({.id = one, .credit = 1, .sent_max = 2});
  q.box.add_consumer(
      {.id = two, .credit = plenty, .selector = message_selector::parse("a = 1").value(), .sent_max = 1});
  CHECK(q.dispatch() == numbers{1});
  CHECK((q.box.has_more_for(one) && q.box.has_more_for(two)));
  q.box.grant(one, plenty);
  CHECK(q.dispatch() == numbers{2});
  CHECK((!q.box.has_more_for(one) && !q.box.has_more_for(two)));
}

TEST_CASE("annotations are merged, written, and forgotten with their message", "[mailbox]") {
  stored_queue q{1, {.dead_letter_exchange = "dlx"}};
  q.box.add_consumer({.id = one, .credit = plenty});
  for (const auto& [key, value] : {std::pair{"x-a", "first"}, {"x-b", "second"}, {"x-a", "third"}}) {
    REQUIRE(q.dispatch() == numbers{1});
    CHECK(q.requeue(1, {annotation(key, value)}));
  }
  scan_budget budget;
  queue_browser browser{{.id = two, .credit = plenty, .browse_from = {1}}, {1}};
  CHECK(has_text(*browser.read(q.box, read_stored, budget, 0).at(0).message, "third"));
  REQUIRE(q.dispatch() == numbers{1});
  const auto& message = *q.got[0].message;
  CHECK((!has_text(message, "first") && has_text(message, "second") && has_text(message, "third")));
  CHECK(q.box.has_unsent_modifications());
  const auto written = q.write().at(0).change;
  CHECK_FALSE(written.empty());
  q.box.reject(one, only(1), q.fx);
  CHECK(q.fx.dead_letters.at(0).annotations == written.annotations);
  q.box.on_dead_letter_routed({1}, q.fx);
  CHECK(q.write().at(0).is_nothing());
}

TEST_CASE("annotations are limited for each message and for the queue", "[mailbox]") {
  stored_queue q{2, {}, {}, {.annotations_max = 5000}};
  q.box.add_consumer({.id = one, .credit = plenty});
  const std::string large(3000, '.');
  for (const auto* key : {"x-old", "x-new"}) {
    q.dispatch();
    CHECK(q.requeue(1, {annotation(key, large)}));
  }
  CHECK_FALSE(q.requeue(2, {annotation("x-new", large)}));
  REQUIRE(q.dispatch() == numbers{1, 2});
  CHECK((has_text(*q.got[0].message, "x-new") && !has_text(*q.got[0].message, "x-old")));
  CHECK_FALSE(has_text(*q.got[1].message, "x-new"));
  q.box.acknowledge(one, only(1), q.fx);
  CHECK(q.requeue(2, {annotation("x-new", large)}));
}

TEST_CASE("a delayed message waits for its time, also after a restart", "[mailbox]") {
  for (const bool is_quorum : {false, true}) {
    stored_queue before{3, {.quorum = is_quorum}};
    before.box.add_consumer({.id = one, .credit = plenty});
    before.dispatch();
    before.requeue(2, {annotation("x-a", "kept"), 500});
    CHECK(before.dispatch(499).empty());
    stored_queue after{3, {.quorum = is_quorum}, {sequence_end, before.write(), true}};
    after.box.restore_delays(read_stored, 100);
    after.box.add_consumer({.id = one, .credit = plenty});
    CHECK(after.dispatch(499) == numbers{1, 3});
    for (auto* q : {&before, &after}) {
      CHECK(q->box.next_expiry() == 500);
      REQUIRE(q->dispatch(500) == numbers{2});
      CHECK(has_text(*q->got[0].message, "kept"));
    }
  }
}

}  // namespace mailbox_modified_test
