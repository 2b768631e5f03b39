#include "persist/tables/name_rows.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn {

namespace {

// No path begins with the first byte. The second is the tag of the entry.
constexpr char name_row_mark = '\1', name_entry_tag = 'n';
constexpr std::size_t name_kind_size = 6, name_day_size = 2;
constexpr std::int64_t name_day_length = 86'400'000;

std::string name_row_head(const name_range& range) {
  std::string out(1, name_row_mark);
  big_endian::append(out, seed_of_key(as_key(range.kind)));
  out.resize(1 + name_kind_size);
  return out;
}

std::string name_key_at(std::uint32_t position) {
  std::string out(1, name_entry_tag);
  big_endian::append(out, position);
  return out;
}

// The header of a record would make a row a third larger.
std::string name_row_checksum(std::span<const std::byte> key) {
  std::string out;
  big_endian::append(out, static_cast<std::uint32_t>(seed_of_key(key)));
  return out;
}

// `visit` gets the cursor, its row, and the key of the entry.
template <class Visit>
result<void> each_name_row(MDB_txn* txn, table_id table, const name_range& range, const entry_range& which,
                           Visit visit) {
  const auto head = name_row_head(range);
  const auto first = name_key_at(range.positions.first), last = name_key_at(range.positions.last);
  auto rows = cursor::open(txn, table);
  if (!rows) return rows.error();
  auto item =
      rows->seek(as_key(head + std::string{std::max({which.prefix, which.from, std::string_view{first}})}));
  for (auto left = which.count_max; left != 0 && item && *item && as_text((*item)->key).starts_with(head);) {
    const auto key = as_text((*item)->key).substr(head.size());
    if (!key.starts_with(which.prefix) || key.substr(0, last.size()) > std::string_view{last}) break;
    if (auto r = visit(*rows, **item, key); !r) return r;
    if (--left != 0) item = rows->next();
  }
  if (!item) return item.error();
  return {};
}

}  // namespace

std::string name_range::path() const {
  return std::string{path_prefix} + kind + '/' + std::to_string(positions.first) + '-' +
         std::to_string(positions.last);
}

std::optional<name_range> name_range::of_path(std::string_view path) {
  if (!path.starts_with(path_prefix)) return std::nullopt;
  path.remove_prefix(path_prefix.size());
  const auto slash = path.find('/'), dash = path.rfind('-');
  if (slash == std::string_view::npos || dash == std::string_view::npos || dash < slash) return std::nullopt;
  name_range out{std::string{path.substr(0, slash)}};
  if (std::from_chars(path.data() + slash + 1, path.data() + dash, out.positions.first).ec != std::errc{} ||
      std::from_chars(path.data() + dash + 1, path.data() + path.size(), out.positions.last).ec !=
          std::errc{})
    return std::nullopt;
  return out;
}

std::string name_keys::prefix_of(shard_key key, std::string_view id) {
  auto out = name_key_at(shard_position(key, id));
  big_endian::append(out, seed_of_key(as_key(id)));
  return out;
}

std::string name_keys::with_end(std::string prefix, std::int64_t date) {
  const auto day = std::clamp<std::int64_t>((date + name_day_length - 1) / name_day_length, 0, UINT16_MAX);
  big_endian::append(prefix, static_cast<std::uint16_t>(day));
  return prefix;
}

std::int64_t name_keys::end_of(std::string_view key) noexcept {
  if (key.size() < name_day_size) return 0;
  return name_day_length * big_endian::load<std::uint16_t>(as_key(key).last(name_day_size).data());
}

result<void> write_name_row(write_transaction& txn, table_id table, const name_range& range,
                            std::string_view key, bool is_kept) {
  const auto stored = name_row_head(range) + std::string{key};
  if (!is_kept) return txn.erase(table, as_key(stored));
  return txn.put(table, as_key(stored), as_key(name_row_checksum(as_key(stored))));
}

result<void> erase_name_rows(write_transaction& txn, table_id table, const name_range& range,
                             const entry_range& which) {
  return each_name_row(txn.handle(), table, range, which,
                       [](cursor& rows, const cursor::item&, std::string_view) { return rows.erase(); });
}

result<std::vector<actor_entry>> read_name_rows(MDB_txn* txn, table_id table, const name_range& range,
                                                const entry_range& which) {
  std::vector<actor_entry> out;
  const auto read =
      each_name_row(txn, table, range, which, [&out](cursor&, const cursor::item& row, std::string_view key) {
        out.push_back({std::string{key}});
        return check_name_row(row);
      });
  if (!read) return read.error();
  return out;
}

bool is_name_row(const cursor::item& row) noexcept { return as_text(row.key).starts_with(name_row_mark); }

result<void> check_name_row(const cursor::item& row) {
  if (as_text(row.value) == name_row_checksum(row.key)) return {};
  return corrupted("in table entries: the name of an ended run has a wrong checksum");
}

}  // namespace posthorn
