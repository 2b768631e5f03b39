#include "persist/tools/backup_pieces.hpp"

#include "persist/lmdb/record.hpp"
#include "persist/replicas/replica_copy.hpp"

#include <array>
#include <charconv>

namespace posthorn {

namespace {

// A piece ends with the record or message by which it reaches so many octets.
constexpr std::size_t backup_piece_size = std::size_t{1} << 20;

// The first four are the definitions. A piece names a table by its index here.
constexpr std::array copied_tables = {"access", "exchanges", "queues", "bindings", "receipts", "seen"};
constexpr std::size_t definition_table_count = 4;
// A record begins with its table (1 octet), and the lengths of its key (2) and of its value (4).
constexpr std::size_t copied_head_size = 7;

std::uint64_t seed_of_piece(std::string_view part, std::string_view place) {
  return seed_of_key(as_key(name_key(part, place)));
}

// A place is the index of a table, and a key in it.
result<group_slice> read_tables(MDB_txn* txn, std::size_t first, std::size_t end, std::string_view place) {
  auto index = place.empty() ? first : static_cast<unsigned char>(place.front());
  if (index < first || index >= end) return refused("a backup chunk has no valid position");
  group_slice out;
  for (auto key = place.substr(place.empty() ? 0 : 1); index < end; ++index, key = {}) {
    table_id table = 0;
    if (auto r = check_lmdb(mdb_dbi_open(txn, copied_tables[index], 0, &table), "opening a table"); !r)
      return r.error();
    auto c = cursor::open(txn, table);
    if (!c) return c.error();
    auto item = key.empty() ? c->first() : c->seek(as_key(key));
    for (; item && *item; item = c->next()) {
      if (out.data.size() >= backup_piece_size) {
        out.next = static_cast<char>(index) + std::string{as_text((*item)->key)};
        return out;
      }
      out.data += static_cast<char>(index);
      big_endian::append(out.data, static_cast<std::uint16_t>((*item)->key.size()));
      big_endian::append(out.data, static_cast<std::uint32_t>((*item)->value.size()));
      out.data.append(as_text((*item)->key)).append(as_text((*item)->value));
    }
    if (!item) return item.error();
  }
  return out;
}

result<group_slice> read_part(const store_snapshot& from, std::string_view part, std::string_view place,
                              std::int64_t clock_ahead) {
  // LMDB takes keys of 511 octets, and would call a longer one a failure of its own.
  constexpr std::size_t place_size_max = 512;
  if (place.size() > place_size_max) return refused("a backup chunk has no valid position");
  if (part == definitions_part) return read_tables(from.txn.handle(), 0, definition_table_count, place);
  if (part == notes_part)
    return read_tables(from.txn.handle(), definition_table_count, copied_tables.size(), place);
  group_id group;
  const auto [end, failure] = std::from_chars(part.data(), part.data() + part.size(), group.value);
  if (failure != std::errc{} || end != part.data() + part.size())
    return refused("a part of a backup is 'definitions', 'notes', or the number of a group");
  return read_group_slice(from, group, place, backup_piece_size, clock_ahead);
}

}  // namespace

result<std::string> read_backup_piece(const store_snapshot& from, std::string_view part,
                                      std::string_view place, std::int64_t clock_ahead) {
  const auto slice = read_part(from, part, place, clock_ahead);
  if (!slice) return slice.error();
  std::string out(record::header_size, '\0');
  big_endian::append(out, static_cast<std::uint16_t>(slice->next.size()));
  out.append(slice->next).append(slice->data);
  seal_record(std::as_writable_bytes(std::span{out}), 0, seed_of_piece(part, place));
  return out;
}

std::optional<std::size_t> size_of_backup_piece(std::string_view beginning) noexcept {
  if (beginning.size() < record::header_size) return std::nullopt;
  std::uint32_t size = 0;
  std::memcpy(&size, beginning.data() + record::header_size - sizeof size, sizeof size);
  return record::header_size + size;
}

result<backup_piece> open_backup_piece(std::string_view sealed, std::string_view part,
                                       std::string_view place) {
  const auto content = read_plain_record(as_key(sealed), seed_of_piece(part, place));
  if (!content) return corrupted_by("a backup chunk was damaged in transit: ", content.error());
  if (content->size() < 2) return corrupted("a backup chunk is too short");
  const std::size_t next_size = big_endian::load<std::uint16_t>(content->data());
  const auto rest = as_text(content->subspan(2));
  if (rest.size() < next_size) return corrupted("a backup chunk is too short");
  return backup_piece{std::string{rest.substr(0, next_size)}, std::string{rest.substr(next_size)}};
}

result<std::vector<table_record>> records_in_piece(std::string_view data) {
  std::vector<table_record> out;
  for (auto rest = as_key(data); !rest.empty();) {
    if (rest.size() < copied_head_size) return corrupted("a backup chunk ends within a record");
    const auto index = std::to_integer<std::size_t>(rest[0]);
    const std::size_t key_size = big_endian::load<std::uint16_t>(&rest[1]),
                      value_size = big_endian::load<std::uint32_t>(&rest[3]);
    rest = rest.subspan(copied_head_size);
    if (index >= copied_tables.size() || rest.size() < key_size + value_size)
      return corrupted("a backup chunk contains an invalid record");
    out.push_back({copied_tables[index], {rest.first(key_size), rest.subspan(key_size, value_size)}});
    rest = rest.subspan(key_size + value_size);
  }
  return out;
}

}  // namespace posthorn
