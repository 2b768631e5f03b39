#include "persist/replicas/restored_transactions.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/transaction_records.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/replicas.hpp"
#include "persist/store/stored_transactions.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::restored_transactions_test {
namespace {

constexpr transaction_id decided{{1}, 0, 1, 1}, undecided{{1}, 1, 1, 2};

mailbox_record stored_in(std::uint64_t group, const transaction_record& record) {
  return {receipts_of({group}), posthorn::key_of(record), posthorn::value_of(record)};
}

mailbox_record prepared_in(std::uint64_t group, transaction_id id) {
  const sequence_range first{{1}, {1}};
  const held_answer ack{{}, outcome::acknowledged, {first}, {}};
  return stored_in(group, part_record{.id = id, .queues = {queue_answers{{group}, "q", {ack}}}});
}

TEST_CASE("a restore joins the parts of a decided transaction, and drops the others", "[backup]") {
  std::vector all{prepared_in(1, decided), prepared_in(2, decided), prepared_in(2, undecided),
                  stored_in(3, slot_record{undecided, transaction_outcome::aborted})};
  CHECK(committed_parts(all).value().empty());
  SECTION("with its decision") { all.push_back(stored_in(3, decision_record{decided})); }
  SECTION("with its slot") {
    all.push_back(stored_in(3, slot_record{decided, transaction_outcome::committed}));
  }

  const auto kept = committed_parts(all).value();
  REQUIRE(kept.size() == 1);
  CHECK(kept[0].of == receipts_of({}));
  const auto part = std::get<part_record>(read_transaction_record(kept[0].key, kept[0].value).value());
  CHECK(part.id == decided);
  CHECK(part.is_committed);
  CHECK(part.queues.size() == 2);
  CHECK(committed_parts(kept).value().at(0).value == kept[0].value);
}

TEST_CASE("the committed acks of a restored store follow their queue to its new id", "[backup]") {
  constexpr mailbox_id foreign{mailbox_count_max + 2}, renumbered{3};
  const scratch_directory directory;
  const auto restored = store_with_messages(directory);
  REQUIRE(write(*restored, {a_queue(foreign, "q")}));
  REQUIRE(write(*restored, foreign, journal_batch{{append(1, "acked")}, {}}));
  atomic_writes with;
  with.records = {prepared_in(foreign.value, decided), prepared_in(foreign.value, undecided),
                  stored_in(0, decision_record{decided})};
  for (auto& one : with.records) one.of = receipts_of({});
  REQUIRE(write(*restored, with, receipts_of({})));

  REQUIRE(restored->replicas().writer().dissolve());
  REQUIRE(restored->replicas().writer().renumber(mailbox_id{2}));
  const auto records = read_transaction_records(*restored, {}).value();
  REQUIRE(records.size() == 1);
  const auto& part = std::get<part_record>(records[0]);
  CHECK(part.id == decided);
  CHECK(part.is_committed);
  CHECK(part.queues.at(0).queue == renumbered);
  CHECK(bodies(*restored, renumbered) == std::vector<std::string>{"acked"});
}

}  // namespace
}  // namespace posthorn::restored_transactions_test
