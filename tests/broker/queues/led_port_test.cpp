// Queues and streams behind a led port, whose journal commits when the test says so.
#include "broker/queues/clients/channel_limit.hpp"
#include "broker/queues/clients/claims.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "broker/queues/stream.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/routing/stream_arguments.hpp"
#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace led_port_test {

using namespace posthorn;
using namespace posthorn::probed;
using namespace std::chrono_literals;

namespace {

using texts = std::vector<std::string>;

// Keeps one mailbox in memory.
struct kept_journal final : journal {
  void write(write_batch batch) override { under_way = std::move(batch); }
  [[nodiscard]] batch_limits batch_max() const noexcept override { return {}; }
  [[nodiscard]] bool hands_out_unwritten() const noexcept override { return false; }
  [[nodiscard]] result<std::vector<loaded_message>> load(mailbox_id,
                                                         const load_request& request) const override {
    std::vector<loaded_message> out;
    for (const auto& [at, m] : messages) {
      if (request.where.first <= at && at <= request.where.last && out.size() < request.count_max)
        out.push_back(m);
    }
    return out;
  }
  [[nodiscard]] result<recovered_mailbox> survey(mailbox_id, recovered_mailbox empty) const override {
    for (const auto& [at, m] : messages) empty.count_message(at, *m.message, m.expires_at);
    empty.used = used;
    empty.records = records;
    return empty;
  }
  void store() {
    REQUIRE(under_way.has_value());
    const auto what = *std::exchange(under_way, std::nullopt);
    for (const auto& one : what.batch.appends) {
      CHECK_FALSE(one.transient);
      messages[used = one.at] = {one.at, one.message, one.expires_at};
    }
    for (const auto& gone : what.batch.erasures)
      messages.erase(messages.lower_bound(gone.first), messages.upper_bound(gone.last));
    if (!what.with) return;
    for (const auto& one : what.with->writes.records) records[one.key] = one.value;
  }

  std::optional<write_batch> under_way;
  std::map<sequence, loaded_message> messages;
  std::map<std::string, std::string> records;
  sequence used{};
};

struct led_bench : virtual_broker {
  explicit led_bench(mailbox_rules its = {}) : rules{std::move(its)} { fail_over(); }
  ~led_bench() { end_lead(); }
  led_bench(const led_bench&) = delete;
  led_bench& operator=(const led_bench&) = delete;

  void end_lead() {
    if (q) q->post(journal_lead_lost{});
    node.run();
    kept.under_way.reset();
  }
  void begin_lead() {
    end_lead();
    auto& context = node.broker().context();
    q = std::make_shared<queue_port>();
    q->origin = std::make_unique<const queue_origin>(queue_origin{context, kept, {}, "q"});
    q->durable = true;
    q->group = {1};
    q->is_quorum = rules.quorum;
    q->last_sequence = kept.used.value;
    q->set_rules(rules);
    recovered_mailbox empty;
    if (rules.stream) {
      q->stream = std::make_unique<stream_figures>();
      empty.segments = std::make_shared<stream_segments>();
    }
    q->state = (rules.stream ? make_stream_logic : make_queue_logic)(*q, *kept.survey({}, empty));
    start_worker(context.system, q);
  }
  void fail_over(claims with = {}) {
    begin_lead();
    q->post(take_over{std::make_shared<claims>(std::move(with))});
    node.run();
  }
  void commit() {
    for (node.run(); kept.under_way; node.run()) {
      kept.store();
      q->post(journal_written{});
    }
  }
  // The messages are transient, and each has its number as its body.
  void publish(std::uint64_t first, std::uint64_t last) {
    publish_batch batch{c->handle, c->id, {}, {{1}, 1, 0}};
    for (auto n = first; n <= last; ++n)
      batch.messages.push_back({message_of(std::to_string(n), false), c->by, n});
    q->post(std::move(batch));
    node.run();
  }
  void fill(std::uint64_t count) {
    publish(1, count);
    commit();
  }
  [[nodiscard]] claims::holder holder(std::uint64_t id, std::uint32_t prefetch,
                                      std::vector<sequence_range> held = {}) const {
    return {{c->handle, c->id, 0, {{id}, prefetch, true, plenty}}, true, std::move(held)};
  }
  void acknowledge(std::uint64_t id, sequence_range which) {
    q->post(answer_held{{{{id}, outcome::acknowledged, {which}}}, {}});
    node.run();
  }

  mailbox_rules rules;
  kept_journal kept;
  queue_handle q;
};

}  // namespace

TEST_CASE("a mailbox whose lead is over answers only operators, and counts in no figure", "[led]") {
  led_bench b{GENERATE(mailbox_rules{}, mailbox_rules{.stream = stream_rules{}})};
  b.consume_from(b.q, 1);
  b.fill(2);
  b.publish(3, 3);
  b.end_lead();
  b.publish(4, 4);
  const auto asked = b.c->ask(b.q, inspect_queue{});
  std::optional<bool> is_done;
  post_repair(*b.q, write_through{}, [&](const auto& outcome) { is_done = outcome.has_value(); });
  CHECK(b.settled() == 2);
  CHECK(is_done == false);
  CHECK_FALSE(b.c->heard->replies.contains(asked));
  CHECK(b.c->heard->cancelled.empty());
  const auto& context = b.node.broker().context();
  CHECK(context.resident == 0);
  for (const auto& type : context.figures.queues) CHECK(type.ready + type.held + type.consumers == 0);
}

TEST_CASE("the next leader takes of what is sent again only what was not committed", "[led]") {
  led_bench b{GENERATE(mailbox_rules{}, mailbox_rules{.stream = stream_rules{}})};
  const bool is_faulty = GENERATE(false, true);
  if (is_faulty) b.node.broker().context().faults.in_cluster = "no_counting";
  b.publish(1, 2);
  b.publish(3, 4);
  b.kept.store();
  b.fail_over();
  b.publish(1, 4);
  b.q->post(journal_unwritten{std::exchange(b.kept.under_way, std::nullopt)->batch});
  CHECK(b.settled() == (is_faulty ? 0 : 2));
  b.node.advance(1s);
  b.commit();
  CHECK(b.settled() == 4);
  CHECK(b.kept.messages.size() == (is_faulty ? 6 : 4));
  CHECK(b.kept.used.value == b.kept.messages.size());
}

TEST_CASE("consumers keep what they hold, final answers count, and the rest goes out marked", "[led]") {
  led_bench b{{.dead_letter_exchange = "x", .quorum = GENERATE(false, true)}};
  b.fill(8);
  auto cancelled = b.holder(102, 0, {{{2}, {3}}});
  cancelled.consumes = false;
  b.fail_over({{b.holder(101, 3, {{{1}, {2}}}), cancelled},
               {{{9}, outcome::acknowledged, {{{3}, {4}}}}, {{9}, outcome::rejected, {{{6}, {6}}}}}});
  const auto got = b.taken();
  REQUIRE(bodies_of(got) == texts{"5"});
  CHECK(got.front().redelivered);
  CHECK(b.q->dead_waiting == 1);  // The bench has no virtual host that could take the letter.
  b.q->post(take_over{std::make_shared<claims>(claims{{}, {{{9}, outcome::acknowledged, {{{5}, {7}}}}}})});
  b.q->post(release_holders{{{102}}});
  b.acknowledge(101, {{1}, {2}});
  CHECK(bodies_of(b.taken()) == texts{"3", "8"});
  CHECK(b.q->held == 3);
  CHECK(b.q->ready == 0);
}

TEST_CASE("the single active consumer stays the one that holds messages", "[led]") {
  led_bench b{{.quorum = GENERATE(false, true), .single_active = true}};
  b.fill(2);
  b.fail_over({{b.holder(101, 5), b.holder(102, 5, {{{1}, {1}}})}, {}});
  CHECK(b.taken().at(0).to == consumer_id{102});
}

TEST_CASE("exclusive use and a channel's limit hold with the next leader", "[led]") {
  led_bench b;
  b.fill(5);
  auto first = b.holder(101, 0, {{{1}, {2}}});
  first.as.exclusive = true;
  first.as.limit = std::make_shared<channel_limit>(3);
  b.fail_over({{first, b.holder(102, 0)}, {}});
  CHECK(bodies_of(b.taken()) == texts{"3"});
  CHECK(b.c->heard->cancelled == std::vector<consumer_id>{{102}});
}

TEST_CASE("a claimed message times out anew, unless a proxy answers for it", "[led]") {
  led_bench b{{.consumer_timeout = 10s, .quorum = true}};
  b.fill(2);
  auto without_answers = b.holder(102, 0, {{{2}, {2}}});
  without_answers.as.consumer.is_answered_by_proxy = true;
  b.fail_over({{b.holder(101, 1, {{{1}, {1}}}), without_answers}, {}});
  b.node.advance(9s);
  CHECK(b.c->heard->cancelled.empty());
  b.node.advance(2s);
  CHECK(b.c->heard->cancelled == std::vector<consumer_id>{{101}});
}

TEST_CASE("nothing expires or is answered before the claims have come", "[led]") {
  led_bench b{{.message_ttl = 1s}};
  b.fill(2);
  b.begin_lead();
  const auto asked = b.c->ask(b.q, inspect_queue{});
  b.node.advance(2s);
  CHECK(b.q->ready == 2);
  b.q->post(take_over{std::make_shared<claims>(claims{{b.holder(101, 0, {{{2}, {2}}})}, {}})});
  CHECK(b.taken().empty());
  CHECK(b.c->answer<queue_counts>(asked).ready == 0);
  CHECK(b.q->held == 1);
}

TEST_CASE("a consumer that waits gets what a node alone would give it, however long the commit takes",
          "[led]") {
  using enum mailbox_rules::overflow;
  auto rules = GENERATE(mailbox_rules{.message_ttl = 0ms}, mailbox_rules{.length_max = 0},
                        mailbox_rules{.length_max = 1, .on_overflow = reject_publish});
  rules.quorum = GENERATE(false, true);
  led_bench b{rules};
  b.consume_from(b.q, 4);
  b.publish(1, 1);
  b.publish(2, 8);
  b.node.advance(20ms);
  CHECK(b.taken().empty());
  CHECK(b.settled() == 0);
  b.commit();
  CHECK(bodies_of(b.taken()) == texts{"1", "2", "3", "4"});
  CHECK(b.settled() == 8);
  const std::uint64_t left = rules.on_overflow == drop_head ? 0 : rules.quorum ? 2 : 1;
  CHECK(b.q->ready == left);
  CHECK(b.c->heard->rejected.size() == (left == 0 ? 0 : 4 - left));
}

TEST_CASE("a request finds the publishes before it, and a purge spares those behind it", "[led]") {
  led_bench b{{.length_max = 3}};
  b.publish(1, 5);
  const auto counted = b.c->ask(b.q, inspect_queue{});
  const auto got = b.c->ask(b.q, fetch_message{{}, b.c->id, 0, {101}, false});
  const auto purged = b.c->ask(b.q, purge_queue{});
  b.publish(6, 6);
  const auto got_later = b.c->ask(b.q, fetch_message{{}, b.c->id, 0, {101}, false});
  b.commit();
  CHECK(b.c->answer<queue_counts>(counted).ready == 3);
  CHECK(body_of(b.c->answer<fetched>(got).message.value()) == "3");
  CHECK(b.c->answer<messages_removed>(purged).count == 2);
  CHECK(body_of(b.c->answer<fetched>(got_later).message.value()) == "6");
}

TEST_CASE("a few erasures wait for an append, but not long, and not when a client awaits them", "[led]") {
  led_bench b;
  const auto consumer = b.consume_from(b.q).value;
  b.fill(300);
  b.acknowledge(consumer, {{1}, {1}});
  b.c->ask(b.q, await_erased{{}, 0, true});
  b.node.advance(2ms);
  CHECK_FALSE(b.kept.under_way.has_value());
  SECTION("an append comes") { b.publish(301, 301); }
  SECTION("time passes") { b.node.advance(4ms); }
  SECTION("a client waits") { b.c->ask(b.q, await_erased{}); }
  SECTION("they are many") { b.acknowledge(consumer, {{2}, {300}}); }
  b.node.run();
  b.kept.store();
  CHECK_FALSE(b.kept.messages.contains({1}));
}

TEST_CASE("a reader hears where it begins, and goes on with the next leader", "[led]") {
  led_bench b{{.stream = stream_rules{}}};
  for (std::uint64_t n = 1; n <= 6; ++n) {
    b.node.advance(1s);
    b.publish(n, n);
    b.commit();
  }
  const auto reader = [&](std::uint64_t id, stream_start start) {
    auto out = b.holder(id, 2);
    stream_reading wishes;
    wishes.start = start;
    out.as.reading = std::make_shared<const stream_reading>(wishes);
    return out;
  };
  auto earlier = reader(101, {stream_start::from::offset, 2});
  earlier.held = {{{2}, {2}}};
  b.fail_over({{earlier}, {}});
  CHECK(bodies_of(b.taken()) == texts{"3"});
  b.publish(7, 7);
  const auto next = b.c->ask(b.q, reader(102, {}).as);
  const auto time = static_cast<std::uint64_t>(b.node.now() - 1500);
  const auto timed = b.c->ask(b.q, reader(103, {stream_start::from::time, time}).as);
  b.commit();
  CHECK(b.c->answer(next).first_offset == 7);
  CHECK(b.c->answer(timed).first_offset == 4);
  CHECK(bodies_of(b.taken()) == texts{"5", "6"});
}

}  // namespace led_port_test
