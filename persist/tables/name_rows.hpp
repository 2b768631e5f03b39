// The hashed names of runs that have ended and are erased. They are short rows of the table `entries`, sorted by kind and
// shard position.
//
// Turns, logs and copies treat them as the entries of an actor without a state. But its path only selects a range of
// positions, and is not stored. So a split, an adoption or a restore moves no row (ADR 54).
//
// Threads   plain values; a transaction belongs to its thread.
// Errors    `corrupted`: a row is damaged.
#pragma once

#include "mailbox/message/shard_position.hpp"
#include "persist/tables/entry_tables.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// The names of one kind in one shard.
struct name_range {
  static constexpr std::string_view path_prefix = "/names/";

  std::string kind{};
  shard_range positions{};

  [[nodiscard]] std::string path() const;
  // Returns nullopt for the path of an actor.
  [[nodiscard]] static std::optional<name_range> of_path(std::string_view path);
};

// The entry of a name has no value. Its key ends with the date until which it counts, in whole days.
namespace name_keys {

[[nodiscard]] std::string prefix_of(shard_key key, std::string_view id);
// It rounds the date up.
[[nodiscard]] std::string with_end(std::string prefix, std::int64_t date);
[[nodiscard]] std::int64_t end_of(std::string_view key) noexcept;

}  // namespace name_keys

// `entry_tables` calls these three for the path of a range.
result<void> write_name_row(write_transaction& txn, table_id table, const name_range& range,
                            std::string_view key, bool is_kept);
result<void> erase_name_rows(write_transaction& txn, table_id table, const name_range& range,
                             const entry_range& which);
[[nodiscard]] result<std::vector<actor_entry>> read_name_rows(MDB_txn* txn, table_id table,
                                                              const name_range& range,
                                                              const entry_range& which);

// These two are for code that walks over the table itself.
[[nodiscard]] bool is_name_row(const cursor::item& row) noexcept;
[[nodiscard]] result<void> check_name_row(const cursor::item& row);

}  // namespace posthorn
