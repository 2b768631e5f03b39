// Commits on a standalone node. tests/simulator/transfers_test.cpp covers those across journals.
#include "broker/transactions/transaction_manager.hpp"

#include "actors/simulation.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "broker/transactions/client_commits.hpp"
#include "broker/transactions/commit_plan.hpp"
#include "tests/broker/virtual_broker.hpp"

namespace posthorn::probed {
namespace {

// A consumer has the one message of "in". The queue "small" takes one message.
struct transacting_broker : virtual_broker {
  explicit transacting_broker(field_table source = {}) {
    declare("out");
    declare("dead");
    declare("small", {{"x-max-length", field_value::of_int(1)},
                      {"x-overflow", field_value::of_string("reject-publish")}});
    source.add("x-dead-letter-exchange", field_value::of_string(""));
    source.add("x-dead-letter-routing-key", field_value::of_string("dead"));
    const auto in = declare("in", source);
    c->publish(in, 1);
    consume_from(in);
    const auto got = taken().at(0);
    answer = {got.to, outcome::acknowledged, {{got.at, got.at}}};
  }

  queue_ptr named(const std::string& name) {
    return *node.broker().find_vhost("/")->snapshot()->find_queue(name);
  }
  std::uint64_t length_of(const std::string& name) const {
    return c->queue(name)->ready + c->queue(name)->held;
  }

  // Moves the message to "out", and publishes `more`. The outcome is `unknown` after a crash.
  transaction_outcome commit(std::vector<transaction_work::target> more = {}) {
    more.push_back({named("out"), {message_of("moved")}});
    const auto is = start({"/", std::move(more), {{named("in"), {answer}}}});
    node.run();
    return *is;
  }
  std::shared_ptr<transaction_outcome> start(transaction_work work) {
    auto is = std::make_shared<transaction_outcome>();
    node.broker().context().transaction_manager->commit(std::move(work),
                                                        [is](const commit_result& end) { *is = end.is; });
    return is;
  }

  held_answer answer;
};

}  // namespace

TEST_CASE("a refused commit leaves nothing, and its messages can be committed once", "[transactions]") {
  transacting_broker b;
  CHECK(b.commit({{b.named("small"), {message_of("1"), message_of("2")}}}) == transaction_outcome::aborted);
  CHECK(b.length_of("in") == 1);
  CHECK(b.length_of("out") + b.length_of("small") == 0);
  CHECK(b.commit({{b.named("small"), {message_of("1")}}}) == transaction_outcome::committed);
  CHECK(b.commit() == transaction_outcome::aborted);
  CHECK(b.length_of("in") == 0);
  CHECK(b.length_of("out") == 1);
  CHECK(b.c->queue("small")->admitted.load() == 0);
}

TEST_CASE("the next start finishes the reject of a committed transaction", "[transactions]") {
  for (const std::string point : {"tx.deciding", "tx.decided", "tx.applied"}) {
    CAPTURE(point);
    transacting_broker b;
    b.answer.how = outcome::rejected;
    b.node.broker().context().simulated->crash_at(point, 1);
    CHECK(b.commit() == transaction_outcome::unknown);
    b.crash_and_restart();
    b.node.advance(std::chrono::seconds{1});
    const std::uint64_t moved = point == "tx.deciding" ? 0 : 1;
    CHECK(b.length_of("in") == 1 - moved);
    CHECK(b.length_of("out") == moved);
    CHECK(b.length_of("dead") == moved);
    CHECK(b.node.broker().context().transaction_manager->unfinished().empty());
  }
}

TEST_CASE("a committed reject stays a dead letter after a restart, while no queue takes it",
          "[transactions]") {
  transacting_broker b{field_table{{"x-queue-type", field_value::of_string("quorum")},
                                   {"x-overflow", field_value::of_string("reject-publish")},
                                   {"x-dead-letter-strategy", field_value::of_string("at-least-once")}}};
  b.c->ask(b.c->queue("dead"), delete_queue{});
  b.node.run();
  b.answer.how = outcome::rejected;
  CHECK(b.commit() == transaction_outcome::committed);
  for (int restarts = 0; restarts < 2; ++restarts) {
    b.crash_and_restart();
    b.node.run();
    CHECK(b.length_of("in") == 0);
    CHECK(b.c->queue("in")->dead_waiting.load() == 1);
  }
  b.declare("dead");
  b.node.advance(2 * b.node.broker().context().limits.dead_letter_retry);
  CHECK(b.length_of("dead") == 1);
  CHECK(b.c->queue("in")->dead_waiting.load() == 0);
}

TEST_CASE("a target that stops or closes during a commit is not skipped", "[transactions]") {
  for (const bool stops : {true, false}) {
    transacting_broker b;
    const auto is =
        b.start({"/",
                 {{b.named("dead"), {message_of("1", true)}}, {b.named("out"), {message_of("2", true)}}},
                 {{b.named("in"), {b.answer}}}});
    b.c->queue("out")->is_stopped = stops;
    if (!stops) b.c->queue("out")->close_to_others();
    b.node.advance(std::chrono::seconds{10});
    CHECK(*is == transaction_outcome::aborted);
    CHECK(b.length_of("in") == 1);
    CHECK(b.length_of("dead") == 0);
    CHECK(b.c->queue("dead")->reserved_count == 0);
  }
}

TEST_CASE("blocked commits leave slots for acks, and end with their clients", "[transactions]") {
  bool is_gone = false;
  transacting_broker b;
  b.node.broker().context().disk_low = true;
  transaction_work blocked{"/", {{b.named("out"), {message_of("x", true)}}}, {}};
  const auto patient = b.start(blocked);
  blocked.is_abandoned = [&is_gone] { return is_gone; };
  std::vector<std::shared_ptr<transaction_outcome>> others(two_phase_commit::client_commits::slot_count_max);
  for (auto& one : others) one = b.start(blocked);
  const auto ack = b.start({"/", {}, {{b.named("in"), {b.answer}}}});
  b.node.run();
  CHECK(*ack == transaction_outcome::committed);
  is_gone = true;
  b.node.advance(std::chrono::seconds{10});
  CHECK(std::ranges::all_of(others, [](const auto& one) { return *one == transaction_outcome::aborted; }));
  b.node.broker().context().disk_low = false;
  b.node.advance(std::chrono::seconds{1});
  CHECK(*patient == transaction_outcome::committed);
  CHECK(b.length_of("out") == 1);
}

TEST_CASE("the first scheduled message is committed with its transaction", "[transactions]") {
  transacting_broker b;
  basic_properties properties;
  properties.headers = field_table{{std::string{scheduled_delay_header}, field_value::of_int(5000)}};
  std::string encoded;
  encode_properties(properties, encoded);
  const auto message = make_envelope("", "small", std::as_bytes(std::span{encoded}), /*persistent=*/true, {});
  CHECK(b.commit({{b.node.broker().find_vhost("/")->scheduler, {message}}}) ==
        transaction_outcome::committed);
  b.crash_and_restart();
  CHECK(b.length_of("small") == 0);
  b.node.advance(std::chrono::seconds{6});
  CHECK(b.length_of("small") == 1);
}

TEST_CASE("a commit with too many copies is refused", "[transactions]") {
  constexpr std::size_t size = 1U << 16U;
  const std::vector<envelope_ptr> copies(two_phase_commit::commit_size_max / size,
                                         message_of(std::string(size, 'x')));
  transacting_broker b;
  CHECK(b.commit({{b.named("dead"), copies}}) == transaction_outcome::aborted);
  CHECK(b.length_of("out") == 0);
}

}  // namespace posthorn::probed
