// The index by which runs of workflows are searched (docs/internals/store.md).
//
// A run has one entry, from which the store derives its rows in the table `indexes`. Each row belongs to a
// list: the runs of one kind that have one term and one state, with the newest start or end first. A term is
// the hash of an attribute. A position is the part of a row's key that orders it within its list.
//
// Threads   a cursor belongs to its thread.
// Errors    `corrupted`: a row is damaged.
#pragma once

#include "persist/lmdb/transaction.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn {

// No index of a program has a '%' in its name.
inline constexpr std::string_view run_index_key = "i%", run_index_name = run_index_key.substr(1);

// Times are in milliseconds since 1970.
struct indexed_run {
  std::uint8_t state = 0;
  std::int64_t started_at = 0, ended_at = 0;  // An open run has the end 0.
  std::vector<std::uint64_t> terms{};

  [[nodiscard]] std::vector<std::byte> entry_value() const;
};

// `value` is what an ordinary index would store: the text, or its keyed hash.
[[nodiscard]] std::uint64_t run_term(std::string_view name, std::string_view value);
// Returns no keys for a malformed value.
[[nodiscard]] std::vector<std::string> run_row_keys(std::string_view path, std::span<const std::byte> value);

// The values are stored.
enum class run_order : char { by_start = 's', by_end = 'e' };

struct time_range {
  std::int64_t from = 0, before = INT64_MAX;

  [[nodiscard]] bool contains(std::int64_t time) const noexcept { return from <= time && time < before; }
  friend bool operator==(const time_range&, const time_range&) = default;
};

struct run_position {
  std::int64_t started_at = 0, ended_at = 0;  // The end is 0 in the order of starts.
  std::string_view id{};

  // Returns nullopt if the position names no run.
  [[nodiscard]] static std::optional<run_position> read(run_order order, std::string_view position);
};

struct run_scan {
  std::string prefix{};  // The paths of the kind's actors begin with this.
  run_order order = run_order::by_start;
  std::vector<std::uint8_t> states{};
  // A run must have all terms of one of these sets.
  std::vector<std::vector<std::uint64_t>> term_sets{};
  time_range started{}, ended{};
  std::string from{};  // The scan skips the positions before this one.
  // After this many rows, the scan finishes the runs of the current millisecond and ends.
  std::size_t examined_max = SIZE_MAX;
  // It gets each match in order. If it returns false, the scan ends, and that match is the next one.
  std::function<bool(std::string_view position, std::string_view id)> take{};
};

struct run_scan_end {
  std::optional<std::string> next{};  // It is nullopt if no match is left.
  std::size_t examined = 0;
};

// These entries replace those of the tables, by the ids of their runs. An erased one is empty.
using changed_runs = std::unordered_map<std::string_view, std::vector<std::byte>>;

[[nodiscard]] result<run_scan_end> scan_run_index(MDB_txn* txn, table_id indexes, const run_scan& scan,
                                                  const changed_runs& changed);

}  // namespace posthorn
