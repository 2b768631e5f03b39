// Commits on a standalone node. tests/simulator/transfers_test.cpp covers those across journals.
#include "broker/transactions/transaction_manager.hpp"

#include "actors/simulation.hpp"
#include "broker/queues/scheduled_delivery.hpp"
#include "broker/transactions/commit_plan.hpp"
#include "tests/broker/virtual_broker.hpp"

namespace posthorn::probed {
namespace {

// A consumer has the one message of "in". The queue "small" takes one message.
struct transacting_broker : virtual_broker {
  transacting_broker() {
    declare("out");
    declare("dead");
    declare("small", {{"x-max-length", field_value::of_int(1)},
                      {"x-overflow", field_value::of_string("reject-publish")}});
    const auto in = declare("in", {{"x-dead-letter-exchange", field_value::of_string("")},
                                   {"x-dead-letter-routing-key", field_value::of_string("dead")}});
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
    const auto is = std::make_shared<transaction_outcome>();
    node.broker().context().transaction_manager->commit({"/", std::move(more), {{named("in"), {answer}}}},
                                                        [is](const commit_result& end) { *is = end.is; });
    node.run();
    return *is;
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
