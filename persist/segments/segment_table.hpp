// The table `segments`: the durable state of each segment file, and its sparse index. An index entry is an earlier
// state of its segment.
//
// Threads   an object belongs to the thread of its transaction.
// Errors    `corrupted`: a record is damaged.
#pragma once

#include "persist/lmdb/transaction.hpp"
#include "persist/segments/segment_record.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// This byte follows the mailbox id in a key.
enum class segment_row : char { index = 'i', state = 's' };

// The keys of index entries continue with their `next_offset`.
[[nodiscard]] std::string segment_key(mailbox_id partition, segment_row kind, kafka::segment_name name);
[[nodiscard]] result<segment_state> read_segment_row(const cursor::item& item);
[[nodiscard]] result<void> put_segment_row(write_transaction& txn, table_id table, mailbox_id partition,
                                           segment_row kind, const segment_state& state);

// These work on any table whose keys begin with a mailbox id. The first returns nullopt after the last mailbox.
[[nodiscard]] result<std::optional<mailbox_id>> first_mailbox_in(MDB_txn* txn, table_id table,
                                                                 mailbox_id from);
[[nodiscard]] result<std::vector<mailbox_id>> mailboxes_in(MDB_txn* txn, table_id table);
[[nodiscard]] result<void> erase_keys_with(write_transaction& txn, table_id table, std::string_view prefix);

class segment_table {
public:
  segment_table(MDB_txn* txn, table_id table) noexcept : txn_{txn}, table_{table} {}

  [[nodiscard]] result<std::vector<mailbox_id>> partitions() const { return mailboxes_in(txn_, table_); }
  // Returns the segments in the order of their names, beginning at `from`.
  [[nodiscard]] result<std::vector<segment_state>> list(mailbox_id partition, kafka::segment_name from = {},
                                                        std::size_t count_max = SIZE_MAX) const;
  // The size is 0 if there is no such segment.
  [[nodiscard]] result<segment_state> state_of(mailbox_id partition, kafka::segment_name name) const;
  [[nodiscard]] result<std::vector<segment_state>> index_of(mailbox_id partition,
                                                            kafka::segment_name name) const;
  // Returns the last indexed position before the first batch that the request asks for.
  [[nodiscard]] result<std::uint64_t> position_for(mailbox_id partition,
                                                   const kafka::segment_read& request) const;

private:
  [[nodiscard]] result<std::vector<segment_state>> rows(std::string_view prefix, std::string_view from,
                                                        std::size_t count_max) const;

  MDB_txn* txn_;
  table_id table_;
};

}  // namespace posthorn
