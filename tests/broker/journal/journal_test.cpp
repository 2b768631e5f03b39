// Queues and streams behind a journal that gives every answer there is.
#include "broker/interfaces/journal.hpp"

#include "tests/broker/journal/fake_journal.hpp"
#include "tests/broker/virtual_broker.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace journal_test {

using namespace posthorn;
using namespace posthorn::probed;
using namespace std::chrono_literals;

namespace {

using answer = fake_journal::answer;
using texts = std::vector<std::string>;

struct journal_bench : virtual_broker {
  fake_journal& fake = fake_journal::in_front_of(node.broker().context());
};

field_table a_stream() {
  field_table out;
  out.add("x-queue-type", field_value::of_string("stream"));
  return out;
}

}  // namespace

TEST_CASE("a publish that finds no room is settled once, when it was written after all", "[journal]") {
  journal_bench b;
  const auto q = b.declare("q");
  b.fake.next = {answer::unwritten, answer::only_appends_unwritten, answer::unwritten};
  b.c->publish(q, 3);
  CHECK(b.settled() == 0);
  b.node.advance(250ms);
  CHECK(b.settled() == 0);
  b.node.advance(1s);
  CHECK(b.settled() == 3);
  CHECK(b.fake.appends == std::vector<std::size_t>{3, 3, 3, 3});
  b.c->check_settled_once();
  b.consume_from(q);
  CHECK(bodies_of(b.taken()) == texts{"1", "2", "3"});
}

TEST_CASE("a batch holds no more than its journal allows", "[journal]") {
  journal_bench b;
  const auto q = b.declare("q"), s = b.declare("s", a_stream());
  b.fake.limits.count_max = 2;
  b.c->publish(q, 5);
  CHECK(b.settled() == 5);
  b.c->publish(s, 3);
  CHECK(b.settled() == 8);
  CHECK(b.fake.appends == std::vector<std::size_t>{2, 2, 1, 2, 1});
}

TEST_CASE("a consumer gets a message before it is durable only if the journal allows it", "[journal]") {
  journal_bench b;
  const auto early = b.declare("early");
  b.consume_from(early);  // its mailbox asks the journal when it is used first
  b.fake.is_handing_out_unwritten = false;
  const auto late = b.declare("late");
  const auto consumer = b.consume_from(late);
  b.fake.next = {answer::none, answer::none};
  b.c->publish(early, 1);
  CHECK(b.taken().size() == 1);
  b.c->publish(late, 2);
  CHECK(b.taken().empty());
  b.c->publish(late, 1);  // waits for the next batch
  b.c->publish(late, 1, false);
  const auto asked = b.c->ask(late, fetch_message{{}, b.c->id, 0, {consumer.value + 1000}, false});
  b.node.run();
  CHECK_FALSE(b.c->answer<fetched>(asked).message);
  b.fake.answer_held();
  const auto got = b.taken();
  CHECK(bodies_of(got) == texts{"2", "3", "4", "5"});
  for (const auto& d : got) CHECK_FALSE(d.redelivered);
  CHECK(b.settled() == 5);
}

}  // namespace journal_test
