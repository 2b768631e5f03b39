// Walks the B-trees of data.mdb with `pread`, so that no damage can crash the process or go unnoticed. It checks the layout of
// pages; the checksums of records are checked by their readers.
//
// Threads   any. A store that is being written needs a read transaction that began before the call and outlasts it.
#pragma once

#include "persist/lmdb/transaction.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// The table name under which damage to LMDB's free list is reported. LMDB's main table has the empty name.
inline constexpr std::string_view free_list_name = "(free pages)";

struct page_damage {
  std::string table;
  // The records that cannot be read have keys from `first` up to `end`. nullopt: the range is open on that side.
  std::optional<std::string> first, end;
  std::string text;
};

struct page_report {
  bool is_checked = false;  // false: the store is too large, or this LMDB has another layout
  std::vector<page_damage> damage;
  // For each damaged table: the number of records that LMDB has counted, less the number that can be read.
  std::map<std::string, std::int64_t> lost;
};

using record_visitor = std::function<void(const std::string& table, const cursor::item&)>;

// Checks every page, the count of each table, and that no page is used twice, unless the tables are larger than `size_max`.
// `visit` gets the records of all sound pages, in order.
[[nodiscard]] page_report check_pages(MDB_env* environment, std::uint64_t size_max = UINT64_MAX,
                                      const record_visitor& visit = {});

// The table and key at which an incremental check continues. A new check starts with the default value.
struct page_position {
  std::string table, key;
};

// Checks about `size_max` bytes, and advances `position`. Returns false after the last table. `corrupted`: a page is damaged.
[[nodiscard]] result<bool> check_next_pages(MDB_env* environment, page_position& position,
                                            std::uint64_t size_max);

}  // namespace posthorn
