#include "persist/tables/receipt_table.hpp"

#include "tests/persist/scratch.hpp"

using namespace posthorn;

namespace {

void write_with(store& s, const atomic_writes& with) {
  const mailbox_write w{{1}, nullptr, &with};
  REQUIRE(s.commit({.mailboxes = {&w, 1}}).has_value());
}

}  // namespace

TEST_CASE("the last receipt of each node's outbox survives a restart, and goes with its queue", "[persist]") {
  const scratch_directory directory;
  const receipt first{{1}, {2}, 1, {{{5}, {5}}}}, second{{1}, {2}, 2, {{{3}, {4}}, {{9}, {9}}}};
  const receipt of_another_node{{1}, {3}, 7, {}}, for_another_queue{{2}, {2}, 1, {}};
  atomic_writes with;
  with.receipts = {first, second, of_another_node, for_another_queue};
  write_with(*store_with_messages(directory), with);

  const auto s = open_store(directory);
  (void)recover(*s);
  CHECK(s->read_receipt({1}, {2}).value() == second);
  CHECK(s->read_receipt({1}, {3}).value() == of_another_node);
  CHECK(s->read_receipt({1}, {4}).value().number == 0);

  REQUIRE(write(*s, {queue_removed{a_queue({1}, "q").queue}}).has_value());
  CHECK(s->read_receipt({1}, {2}).value().number == 0);
  CHECK(s->read_receipt({1}, {3}).value().number == 0);
  CHECK(s->read_receipt({2}, {2}).value() == for_another_queue);
}

TEST_CASE("a start keeps the outboxes of actors, and counts on from the node's own ids", "[persist]") {
  const scratch_directory directory;
  const auto outbox = mailbox_at({}, id_source::outbox, 12345);
  {
    const auto s = store_with_messages(directory);
    REQUIRE(write(*s, {a_queue(mailbox_at({3}, id_source::schema, 900), "far")}).has_value());
    atomic_writes with;
    with.transfers.push_back({outbox, {7}, message_of("waits")});
    write_with(*s, with);
  }
  const auto s = open_store(directory);
  const auto found = recover(*s);
  CHECK(found.mailboxes.at(outbox).count == 1);
  CHECK_FALSE(s->has_pending_erasures());
  CHECK(found.mailbox_count == 2);
}

TEST_CASE("queues from before and after a cluster was founded count their failed deliveries apart",
          "[persist]") {
  const scratch_directory directory;
  const mailbox_id older{1}, newer = mailbox_at({}, id_source::schema, 1);
  {
    const auto s = store_with_messages(directory);
    REQUIRE(write(*s, {a_queue(newer, "newer")}).has_value());
    for (const auto id : {older, newer}) {
      journal_batch batch{{append(1, "failed")}, {}};
      batch.counts.push_back({{1}, 3, 3});
      REQUIRE(write(*s, id, batch).has_value());
    }
  }
  const auto found = recover(*open_store(directory));
  CHECK(found.mailboxes.at(older).deliveries != nullptr);
  CHECK(found.mailboxes.at(newer).deliveries != nullptr);
}
