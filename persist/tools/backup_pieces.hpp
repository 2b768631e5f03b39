// A node sends its share of a cluster backup in pieces, all read from one snapshot. Each piece belongs to a
// *part*, which is named by a word or a number:
//
//   "definitions"   the records of exchanges, queues, bindings, users and virtual hosts
//   "notes"         the records of receipts, and of what exchanges have seen
//   a group's id    its slices (persist/replicas/replica_copy.hpp)
//   "0"            the slices of all mailboxes and actors that belong to no group
//
// A piece is a record (persist/lmdb/record.hpp) whose checksum is seeded with its part and its place. It
// contains the length of the next piece's place (2 bytes), that place, and the data. The place of the first
// piece is empty, and so is the next place in the last piece.
//
// Threads   one at a time for a snapshot.
// Errors    `refused`: the part or the place is invalid. `corrupted`: the store or the piece is damaged.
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

// Returns the size in bytes of the piece that starts with `beginning`, or nullopt if that is too short to
// tell.
[[nodiscard]] std::optional<std::size_t> size_of_backup_piece(std::string_view beginning) noexcept;

struct backup_piece {
  std::string next, data;
};
[[nodiscard]] result<backup_piece> open_backup_piece(std::string_view sealed, std::string_view part,
                                                     std::string_view place);

// One record in the data of the parts "definitions" and "notes". It points into that data.
struct table_record {
  std::string_view table;
  cursor::item item;
};
[[nodiscard]] result<std::vector<table_record>> records_in_piece(std::string_view data);

}  // namespace posthorn
