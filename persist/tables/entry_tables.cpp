#include "persist/tables/entry_tables.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/tables/name_rows.hpp"
#include "persist/tables/run_index.hpp"

#include <algorithm>

namespace posthorn {

namespace {

bool is_index_entry(std::string_view key) noexcept { return key.starts_with(actor_entry::index_tag); }

std::size_t id_offset_in(std::string_view path) noexcept { return path.rfind('/') + 1; }

result<void> put_entry_record(write_transaction& txn, table_id table, std::string_view key,
                              std::span<const std::byte> content) {
  const auto buffer = txn.reserve(table, as_key(key), record::header_size + content.size());
  if (!buffer) return buffer.error();
  write_record(*buffer, {0, content}, seed_of_key(as_key(key)));
  return {};
}

}  // namespace

result<entry_write> read_entry_record(const cursor::item& item) {
  const auto content = read_plain_record(item.value, seed_of_key(item.key));
  if (!content) return corrupted_by("an entry of an actor: ", content.error());
  const auto key = as_text(item.key);
  const auto end = key.find('\0');
  if (end == std::string_view::npos) return corrupted("an entry of an actor has an invalid key");
  return entry_write{std::string{key.substr(0, end)},
                     {std::string{key.substr(end + 1)}, {content->begin(), content->end()}}};
}

std::string index_row_key(std::string_view path, const actor_entry& entry) {
  const auto id_at = id_offset_in(path);
  auto key = name_key(name_key(path.substr(0, id_at), std::string_view{entry.key}.substr(1)), {});
  key += static_cast<char>(entry.value.size());
  key += as_text(entry.value);
  key += path.substr(id_at);
  return key;
}

std::vector<std::string> index_row_keys(std::string_view path, const actor_entry& entry) {
  if (entry.key == run_index_key) return run_row_keys(path, entry.value);
  std::vector<std::string> out;
  out.push_back(index_row_key(path, entry));
  return out;
}

result<void> entry_tables::open(const write_transaction& txn) {
  for (const auto& [name, id] : {std::pair{"entries", &entries_}, std::pair{"indexes", &indexes_}}) {
    if (auto r = check_lmdb(mdb_dbi_open(txn.handle(), name, MDB_CREATE, id), "opening a table"); !r)
      return r;
  }
  return {};
}

result<std::optional<actor_entry>> entry_tables::index_entry(MDB_txn* txn, const std::string& key) const {
  const auto found = find(txn, entries_, as_key(key));
  if (!found) return found.error();
  if (!*found) return std::optional<actor_entry>{};
  auto stored = read_entry_record({as_key(key), **found});
  if (!stored) return stored.error();
  return std::optional{std::move(stored->entry)};
}

result<void> entry_tables::replace_rows(write_transaction& txn, std::string_view path,
                                        const actor_entry* before, const actor_entry* after) const {
  using keys = std::vector<std::string>;
  auto added = after != nullptr ? index_row_keys(path, *after) : keys{};
  for (const auto& row : before != nullptr ? index_row_keys(path, *before) : keys{}) {
    const bool stays = std::erase(added, row) != 0;
    if (auto r = stays ? result<void>{} : txn.erase(indexes_, as_key(row)); !r) return r;
  }
  for (const auto& row : added) {
    if (auto r = put_entry_record(txn, indexes_, row, {}); !r) return r;
  }
  return {};
}

result<void> entry_tables::write(write_transaction& txn, const entry_write& change) const {
  const auto& [path, entry, what] = change;
  expects(!path.empty(), "an entry belongs to an actor");
  if (what == entry_write::action::erase_prefix) return erase(txn, {path, entry.key});
  return write(txn, path, entry.key, what == entry_write::action::put ? &entry.value : nullptr);
}

result<void> entry_tables::write(write_transaction& txn, std::string_view path, std::string_view key,
                                 const std::vector<std::byte>* value) const {
  if (const auto names = name_range::of_path(path))
    return write_name_row(txn, entries_, *names, key, value != nullptr);
  const auto stored_key = name_key(path, key);
  const bool puts = value != nullptr;
  if (is_index_entry(key)) {
    const actor_entry entry{std::string{key}, puts ? *value : std::vector<std::byte>{}};
    const auto before = index_entry(txn.handle(), stored_key);
    if (!before) return before.error();
    if (puts && *before == entry) return {};
    if (auto r = replace_rows(txn, path, *before ? &**before : nullptr, puts ? &entry : nullptr); !r)
      return r;
  }
  return puts ? put_entry_record(txn, entries_, stored_key, *value) : txn.erase(entries_, as_key(stored_key));
}

result<void> entry_tables::erase(write_transaction& txn, const entry_range& which) const {
  if (const auto names = name_range::of_path(which.path))
    return erase_name_rows(txn, entries_, *names, which);
  const auto prefix = name_key(which.path, which.prefix);
  auto rows = cursor::open(txn.handle(), entries_);
  if (!rows) return rows.error();
  auto item = rows->seek(as_key(name_key(which.path, std::max(which.prefix, which.from))));
  for (; item && *item && as_text((*item)->key).starts_with(prefix); item = rows->next()) {
    if (is_index_entry(as_text((*item)->key).substr(which.path.size() + 1))) {
      // A damaged replica has to be erasable. The row that a damaged value leaves is reported by `verify`.
      const auto stored = read_entry_record(**item);
      if (auto r = stored ? replace_rows(txn, which.path, &stored->entry, nullptr) : result<void>{}; !r)
        return r;
    }
    if (auto r = rows->erase(); !r) return r;
  }
  if (!item) return item.error();
  return {};
}

result<std::vector<actor_entry>> entry_tables::read(MDB_txn* txn, const entry_range& which) const {
  if (const auto names = name_range::of_path(which.path)) return read_name_rows(txn, entries_, *names, which);
  std::vector<actor_entry> out;
  const auto prefix = name_key(which.path, which.prefix);
  auto rows = cursor::open(txn, entries_);
  if (!rows) return rows.error();
  auto item = rows->seek(as_key(name_key(which.path, std::max(which.prefix, which.from))));
  for (; item && *item && as_text((*item)->key).starts_with(prefix) && out.size() < which.count_max;
       item = rows->next()) {
    auto stored = read_entry_record(**item);
    if (!stored) return stored.error();
    out.push_back(std::move(stored->entry));
  }
  if (!item) return item.error();
  return out;
}

result<std::size_t> entry_tables::count(MDB_txn* txn, const entry_range& which) const {
  std::size_t out = 0;
  const auto prefix = name_key(which.path, which.prefix);
  auto rows = cursor::open(txn, entries_);
  if (!rows) return rows.error();
  auto item = rows->seek(as_key(name_key(which.path, std::max(which.prefix, which.from))));
  for (; item && *item && as_text((*item)->key).starts_with(prefix) && out < which.count_max;
       item = rows->next())
    ++out;
  if (!item) return item.error();
  return out;
}

result<std::vector<std::string>> entry_tables::paths_in_index(MDB_txn* txn,
                                                              const actor_selection& which) const {
  std::vector<std::string> out;
  const auto& start = std::max(which.prefix, which.after);
  if (!start.starts_with(which.prefix)) return out;
  const auto value = as_key(which.value);
  const actor_entry wanted{actor_entry::index_tag + which.index, {value.begin(), value.end()}};
  const auto kind = which.prefix.substr(0, id_offset_in(which.prefix));
  const auto head = index_row_key(kind, wanted);
  const auto prefix = head + which.prefix.substr(kind.size());
  auto rows = cursor::open(txn, indexes_);
  if (!rows) return rows.error();
  auto item = rows->seek(as_key(head + start.substr(kind.size())));
  for (; item && *item && as_text((*item)->key).starts_with(prefix) && out.size() < which.count_max;
       item = rows->next()) {
    if (const auto r = read_plain_record((*item)->value, seed_of_key((*item)->key)); !r)
      return corrupted_by("a row of the index '" + which.index + "': ", r.error());
    auto path = kind + std::string{as_text((*item)->key).substr(head.size())};
    if (path != which.after && (!which.accepts || which.accepts(path))) out.push_back(std::move(path));
  }
  if (!item) return item.error();
  return out;
}

result<std::vector<std::string>> entry_tables::positions_in_index(MDB_txn* txn,
                                                                  const index_scan& scan) const {
  std::vector<std::string> out;
  const auto padded = scan.value + std::string(scan.sort_key_size, '\0');
  const auto value = as_key(padded);
  auto head = index_row_key(scan.prefix, {actor_entry::index_tag + scan.index, {value.begin(), value.end()}});
  head.resize(head.size() - scan.sort_key_size);
  auto rows = cursor::open(txn, indexes_);
  if (!rows) return rows.error();
  // No sort key begins with eight of these bytes, because that would be a NaN.
  const auto last = scan.before.empty() ? std::string(scan.sort_key_size, '\xff') : scan.before;
  expects(!scan.is_descending || scan.sort_key_size != 0, "only a sorted list is read backwards");
  auto item = rows->seek(as_key(head + (scan.is_descending ? last : scan.from)));
  if (item && scan.is_descending) item = *item ? rows->previous() : rows->last();
  for (; item && *item && out.size() < scan.count_max;
       item = scan.is_descending ? rows->previous() : rows->next()) {
    const auto key = as_text((*item)->key);
    if (!key.starts_with(head) || !scan.covers(key.substr(head.size()))) break;
    if (const auto r = read_plain_record((*item)->value, seed_of_key((*item)->key)); !r)
      return corrupted_by("a row of the index '" + scan.index + "': ", r.error());
    out.emplace_back(key.substr(head.size()));
  }
  if (!item) return item.error();
  return out;
}

}  // namespace posthorn
