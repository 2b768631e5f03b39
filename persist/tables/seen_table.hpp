// The table `seen`: messages that have passed an exchange, which lets none pass twice. docs/internals/store.md has its records.
//
// Threads   all but `read` belong to the committer, as all writing does.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/tables/actor_records.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

namespace posthorn {

class seen_table {
public:
  result<void> open(const write_transaction& txn);
  result<void> write(write_transaction& txn, std::span<const seen_write> writes) const;
  // Erases up to `count_max` records of an exchange, and says how many. If they are fewer, none is left.
  result<std::size_t> erase(write_transaction& txn, mailbox_id exchange, std::size_t count_max) const;
  // The messages of each exchange, the oldest first.
  [[nodiscard]] result<std::map<mailbox_id, std::vector<seen_messages::change>>> read(MDB_txn* txn) const;
  // Returns the keys of one exchange, in no particular order.
  [[nodiscard]] result<std::vector<seen_messages::change>> read(MDB_txn* txn, mailbox_id exchange) const;

private:
  table_id table_ = 0;
};

// Reads one record, or says what is wrong with it.
[[nodiscard]] result<seen_write> read_seen_record(std::span<const std::byte> key,
                                                  std::span<const std::byte> value);

// A replicated exchange stores each key as a record of its mailbox instead. Each node has its own clock, so
// the record contains a cluster time: `clock_ahead` is what the caller adds to its own times to get that.
[[nodiscard]] mailbox_record seen_as_record(const seen_write& seen, std::int64_t clock_ahead);
// Returns nullopt if the record is of another kind.
[[nodiscard]] std::optional<seen_write> seen_in_record(const mailbox_record& record,
                                                       std::int64_t clock_ahead);

}  // namespace posthorn
