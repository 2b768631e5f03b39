// The table `entries` stores the maps and index values of durable actors. The table `indexes` is derived from
// it: each write of an index value updates both, so a copy of the entries restores the indexes.
//
// Threads   an object of this class is fixed after `open`; a transaction belongs to its thread.
// Errors    `corrupted`: a record is damaged.
#pragma once

#include "persist/lmdb/transaction.hpp"
#include "persist/tables/actor_records.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Selects the entries of one actor whose keys start with `prefix` and are not less than `from`.
struct entry_range {
  std::string_view path, prefix{}, from{};
  std::size_t count_max = SIZE_MAX;
};

// Decodes a record of `entries`.
[[nodiscard]] result<entry_write> read_entry_record(const cursor::item& item);
// Returns the key in `indexes` for an index value.
[[nodiscard]] std::string index_row_key(std::string_view path, const actor_entry& entry);
// Returns that key, or the several keys that the entry of a run has.
[[nodiscard]] std::vector<std::string> index_row_keys(std::string_view path, const actor_entry& entry);

class entry_tables {
public:
  result<void> open(const write_transaction& txn);

  result<void> write(write_transaction& txn, const entry_write& change) const;
  // A null value erases the entry.
  result<void> write(write_transaction& txn, std::string_view path, std::string_view key,
                     const std::vector<std::byte>* value) const;
  result<void> erase(write_transaction& txn, const entry_range& which) const;

  [[nodiscard]] result<std::vector<actor_entry>> read(MDB_txn* txn, const entry_range& which) const;
  [[nodiscard]] result<std::size_t> count(MDB_txn* txn, const entry_range& which) const;
  [[nodiscard]] result<std::vector<std::string>> paths_in_index(MDB_txn* txn,
                                                                const actor_selection& which) const;
  [[nodiscard]] result<std::vector<std::string>> positions_in_index(MDB_txn* txn,
                                                                    const index_scan& scan) const;
  [[nodiscard]] table_id indexes() const noexcept { return indexes_; }

private:
  // Either entry may be null.
  result<void> replace_rows(write_transaction& txn, std::string_view path, const actor_entry* before,
                            const actor_entry* after) const;
  [[nodiscard]] result<std::optional<actor_entry>> index_entry(MDB_txn* txn, const std::string& key) const;

  table_id entries_ = 0, indexes_ = 0;
};

}  // namespace posthorn
