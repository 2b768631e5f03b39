// These tests play the transaction manager.
#include "broker/queues/reservations/transaction_hold.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "tests/broker/journal/fake_journal.hpp"
#include "tests/broker/queues/armed_site.hpp"
#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace queue_holds_test {

using namespace posthorn;
using namespace posthorn::probed;
using namespace std::chrono_literals;

namespace {

using texts = std::vector<std::string>;
using hold_stage = transaction_hold::stage;

struct watched_hold : transaction_hold {
  std::optional<granted> got;
  std::optional<refusal> why;
  bool is_applied = false;
};
using watched_ptr = std::shared_ptr<watched_hold>;

struct hold_bench : virtual_broker {
  explicit hold_bench(const field_table& arguments = {}) : q{declare("q", arguments)} {}

  void publish(const texts& bodies) {
    publish_batch batch{c->handle, c->id, {}};
    for (const auto& one : bodies) batch.messages.push_back({message_of(one, true), c->by, ++published});
    q->post(std::move(batch));
    node.run();
  }
  consumer_id deliver(const texts& bodies) {
    const auto id = consume_from(q);
    publish(bodies);
    REQUIRE(bodies_of(taken()) == bodies);
    return id;
  }
  watched_ptr open(std::vector<held_answer> answers, std::size_t incoming = 0) {
    auto hold = std::make_shared<watched_hold>();
    hold->answers = std::move(answers);
    hold->incoming.resize(incoming);
    hold->on_held = [self = hold.get()](auto what) {
      if (auto* yes = std::get_if<transaction_hold::granted>(&what)) self->got = std::move(*yes);
      if (auto* no = std::get_if<refusal>(&what)) self->why = *no;
    };
    hold->on_applied = [self = hold.get()] { self->is_applied = true; };
    change(hold, hold_stage::open);
    return hold;
  }
  watched_ptr ack(consumer_id by, std::uint64_t first, std::uint64_t last) {
    return open({held_answer{by, outcome::acknowledged, {sequence_range{{first}, {last}}}}});
  }
  void change(const watched_ptr& hold, hold_stage next) {
    hold->is = next;
    q->post(hold_changed{hold});
    node.run();
  }
  void write(outgoing with) {
    disk.write({nullptr, receipts_of({}), {}, std::make_shared<outgoing>(std::move(with))});
    node.run();
  }
  void erase(const watched_ptr& hold) {
    outgoing with;
    with.erasures.push_back({q->id, hold->got.value().erasures, nullptr});
    write(std::move(with));
    change(hold, hold_stage::erased);
  }
  texts after_crash() {
    q.reset();
    crash_and_restart();
    consume_from(declare("q"));
    return bodies_of(taken());
  }

  fake_journal& disk = fake_journal::in_front_of(node.broker().context());
  queue_handle q;
  std::uint64_t published = 0;
};

}  // namespace

TEST_CASE("a hold waits until its messages are written, and their erasure takes no batch of the queue",
          "[holds]") {
  hold_bench b;
  b.disk.next = {fake_journal::answer::none};
  const auto hold = b.ack(b.deliver({"a", "b", "c"}), 1, 2);
  CHECK_FALSE(hold->got);
  b.disk.answer_held();
  b.node.run();
  REQUIRE(hold->got);
  b.erase(hold);
  CHECK(hold->is_applied);
  CHECK(b.q->held == 1);
  CHECK(b.disk.appends.size() == 1);
  CHECK(b.after_crash() == texts{"c"});
}

TEST_CASE("a hold locks all of its messages or none", "[holds]") {
  hold_bench b;
  const auto id = b.deliver({"a", "b", "c"});
  const auto first = b.ack(id, 2, 2);
  const held_answer twice{id, outcome::acknowledged, {sequence_range{{1}, {1}}}};
  CHECK(b.ack(id, 1, 2)->why);
  CHECK(b.ack(id, 3, 4)->why);
  CHECK(b.ack({id.value + 1}, 1, 1)->why);
  CHECK(b.open({twice, twice})->why);
  b.change(first, hold_stage::aborted);
  CHECK(b.taken().empty());
  CHECK(b.ack(id, 1, 3)->got);
}

TEST_CASE("locked messages outlive their consumer until the outcome is known", "[holds]") {
  hold_bench b;
  const auto id = b.deliver({"a", "b", "c"});
  const auto hold = b.ack(id, 1, 2);
  b.q->post(answer_held{{held_answer{id, outcome::returned, {sequence_range{{1}, {1}}}}}, {}});
  b.q->post(release_holders{{id}});
  b.consume_from(b.q);
  CHECK(bodies_of(b.taken()) == texts{"c"});
  SECTION("abort") {
    b.change(hold, hold_stage::aborted);
    CHECK(bodies_of(b.taken()) == texts{"a", "b"});
  }
  SECTION("commit") {
    b.disk.next = {fake_journal::answer::none};
    b.change(hold, hold_stage::applying);
    b.change(hold, hold_stage::applying);
    CHECK_FALSE(hold->is_applied);
    b.disk.answer_held();
    b.node.run();
    CHECK(hold->is_applied);
    CHECK(b.after_crash() == texts{"c"});
  }
}

TEST_CASE("a rebuild revokes open holds and waits for sealed ones", "[holds]") {
  hold_bench b;
  const auto id = b.deliver({"a", "b"});
  const auto sealed = b.ack(id, 1, 1), open = b.ack(id, 2, 2);
  REQUIRE(sealed->leave_open(hold_stage::sealed));
  const armed_site armed{"mailbox.answered", 1};
  b.q->post(answer_held{});
  b.node.advance(1s);
  CHECK_FALSE(open->leave_open(hold_stage::sealed));
  CHECK(b.taken().empty());
  b.erase(sealed);
  b.node.advance(1s);
  CHECK(sealed->is_applied);
  CHECK(bodies_of(b.taken()) == texts{"b"});
}

TEST_CASE("a deleted queue has nothing left to apply", "[holds]") {
  hold_bench b;
  const auto id = b.deliver({"a", "b"});
  const auto hold = b.ack(id, 1, 1);
  REQUIRE(hold->leave_open(hold_stage::recorded));
  b.c->ask(b.q, delete_queue{});
  b.node.run();
  b.change(hold, hold_stage::applying);
  CHECK(hold->is_applied);
  CHECK(b.ack(id, 2, 2)->why.value().why == refusal::kind::not_found);
}

TEST_CASE("reserved capacity counts against other transactions and plain publishes", "[holds]") {
  hold_bench b;
  mailbox_rules rules;
  rules.length_max = 3;
  rules.on_overflow = mailbox_rules::overflow::reject_publish;
  b.q->set_rules(rules);
  b.q->post(change_rules{});
  CHECK(b.open({}, 4)->why);
  const auto first = b.open({}, 2);
  REQUIRE(first->got);
  CHECK(b.open({}, 2)->why);
  b.publish({"a", "b"});
  CHECK(b.q->ready == 1);
  first->got.reset();
  CHECK(b.open({}, 2)->got);
}

TEST_CASE("transient messages keep their place among persistent ones, and do not survive", "[holds]") {
  hold_bench b;
  b.consume_from(b.q);
  const std::vector messages{message_of("a", false), message_of("b", true), message_of("c", false)};
  outgoing with;
  REQUIRE(with.add_in_order(b.disk, *b.q, messages, {}, 0));
  b.write(std::move(with));
  CHECK(bodies_of(b.taken()) == texts{"a", "b", "c"});
  CHECK(b.after_crash() == texts{"b"});
}

TEST_CASE("a stream shows nothing after a transaction until that is written or dropped", "[holds]") {
  hold_bench b{field_table{{"x-queue-type", field_value::of_string("stream")}}};
  b.consume_from(b.q, 10);
  const std::vector messages{message_of("a", true)};
  outgoing with;
  REQUIRE(with.add_in_order(b.disk, *b.q, messages, {}, 0));
  b.publish({"b"});
  CHECK(b.taken().empty());
  const bool is_written = GENERATE(true, false);
  if (is_written) b.write(std::move(with));
  with = {};
  b.node.advance(1s);
  CHECK(bodies_of(b.taken()) == (is_written ? texts{"a", "b"} : texts{"b"}));
}

}  // namespace queue_holds_test
