// A node gives its share of a cluster's backup in pieces, all read from one snapshot. A *part* is named by a word or a number:
//
//   "definitions"   the records of exchanges, queues, bindings, users and virtual hosts
//   "notes"         the records of receipts, and of what exchanges have seen
//   a group's id    its slices (persist/replicas/replica_copy.hpp); those of "0" have all mailboxes and actors that belong to no group
//
// A piece is a record (persist/lmdb/record.hpp) whose checksum is seeded with its part and its place. Its content is the length of the
// next piece's place (2 octets), that place, and the data. The first piece has the empty place, and the last one names it.
//
// Threads   one at a time for a snapshot.
// Errors    `refused`: the part or the place is none. `corrupted`: the store or the piece is damaged.
#pragma once

#include "persist/replicas/replica_view.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

inline constexpr std::string_view definitions_part = "definitions", notes_part = "notes", own_part = "0";

[[nodiscard]] result<std::string> read_backup_piece(const store_snapshot& from, std::string_view part,
                                                    std::string_view place, std::int64_t clock_ahead);

// Says how many octets the piece has that begins so. Nothing: these are too few to tell.
[[nodiscard]] std::optional<std::size_t> size_of_backup_piece(std::string_view beginning) noexcept;

struct backup_piece {
  std::string next, data;
};
[[nodiscard]] result<backup_piece> open_backup_piece(std::string_view sealed, std::string_view part,
                                                     std::string_view place);

// The data of the first two parts consists of these. They point into it.
struct table_record {
  std::string_view table;
  cursor::item item;
};
[[nodiscard]] result<std::vector<table_record>> records_in_piece(std::string_view data);

}  // namespace posthorn
