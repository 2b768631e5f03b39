#include "persist/store/stored_transactions.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "tests/persist/scratch.hpp"

#include <array>

namespace stored_transactions_test {

using namespace posthorn;

namespace {

part_record prepared_part(std::vector<sequence_range> which) {
  const held_answer answer{{7},
                           outcome::rejected,
                           std::move(which),
                           std::make_shared<const modification>(modification{"note", 5})};
  return {{{1}, 2, 3, 4}, "/", 99, {{6}, {}}, true, {queue_answers{{1}, "one", {answer}}}};
}

atomic_writes writes_of(const transaction_record& one) {
  atomic_writes out;
  out.records.push_back({receipts_of({}), key_of(one), value_of(one)});
  return out;
}

}  // namespace

TEST_CASE("the record of a transaction is read only whole and under its own key", "[persist][holds]") {
  const auto part = prepared_part({{{1}, {3}}});
  for (const auto& one :
       std::array<transaction_record, 3>{part, slot_record{part.id, transaction_outcome::aborted},
                                         decision_record{part.id, "/", 1, {part.coordinator}}}) {
    const auto key = key_of(one), value = value_of(one);
    CHECK(value_of(read_transaction_record(key, value).value()) == value);
    CHECK_FALSE(read_transaction_record(key + 'x', value).has_value());
    CHECK_FALSE(read_transaction_record(key, value + 'x').has_value());
    for (std::size_t size = 0; size < value.size(); ++size)
      CHECK_FALSE(read_transaction_record(key, value.substr(0, size)).has_value());
  }
}

TEST_CASE("a prepared transaction never names a message that reuses a sequence", "[persist][holds]") {
  const scratch_directory directory;
  auto s = store_with_messages(directory, 3, small_map, small_log);
  REQUIRE(write(*s, {1}, journal_batch{{append(4, "transient", true)}, {{{2}, {2}}}}));
  const auto logged = s->figures_of_log().commits;
  REQUIRE(write(*s, writes_of(prepared_part({{{1}, {5}}})), receipts_of({})));
  CHECK(s->figures_of_log().commits == logged + 1);
  for (const std::uint64_t reused : {4U, 5U}) {
    s.reset();
    s = open_store(directory, small_map, small_log);
    recover(*s);
    const auto records = read_transaction_records(*s, {}).value();
    REQUIRE(records.size() == 1);
    CHECK(value_of(records.front()) == value_of(prepared_part({{{1}, {1}}, {{3}, {3}}})));
    REQUIRE(write(*s, {1}, journal_batch{{append(reused, "new")}, {}}));
  }
}

TEST_CASE("a full disk never separates the acks of a transaction from its messages", "[persist][holds]") {
  const scratch_directory directory;
  auto s = store_with_messages(directory, 2);
  const auto acks = writes_of(slot_record{});
  atomic_writes move;
  move.transfers.push_back({{2}, {1}, message_of(std::string(std::size_t{8} << 20U, 'x'))});
  journal_batch first{{}, {{{1}, {1}}}}, second{{}, {{{2}, {2}}}};
  const std::array writes{mailbox_write{receipts_of({}), nullptr, &move},
                          mailbox_write{.mailbox = {1}, .batch = &first, .joins_previous = true},
                          mailbox_write{receipts_of({}), nullptr, &acks},
                          mailbox_write{.mailbox = {1}, .batch = &second, .joins_previous = true}};
  const auto done = s->relieve(writes).value();
  CHECK_FALSE(done[0]);
  CHECK(done[2]);
  CHECK(bodies(*s, {1}) == std::vector<std::string>{"body 1"});
  CHECK(bodies(*s, {2}).empty());
}

}  // namespace stored_transactions_test
