#include "persist/segments/segment_table.hpp"

#include "persist/lmdb/record.hpp"
#include "persist/tables/replica_tables.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// A key has a mailbox id and a kind, then the segment's name.
constexpr std::size_t segment_name_at = 9, segment_key_size = 25, segment_value_size = 48;

}  // namespace

std::string segment_key(mailbox_id partition, segment_row kind, kafka::segment_name name) {
  std::string key;
  big_endian::append(key, partition.value);
  key += static_cast<char>(kind);
  big_endian::append(key, static_cast<std::uint64_t>(name.base));
  big_endian::append(key, name.generation);
  return key;
}

result<segment_state> read_segment_row(const cursor::item& item) {
  const auto content = read_plain_record(item.value, seed_of_key(item.key));
  if (!content) return corrupted_by("in table segments: ", content.error());
  if (item.key.size() < segment_key_size || content->size() != segment_value_size)
    return corrupted("in table segments: a record has an invalid size");
  auto rest = item.key.subspan(segment_name_at);
  const auto take = [&rest] {
    return id_key::read(std::exchange(rest, rest.subspan(sizeof(std::uint64_t))));
  };
  segment_state out;
  out.name = {static_cast<std::int64_t>(take()), take()};
  rest = *content;
  out.size = take();
  out.checksum = take();
  for (auto* field : {&out.next_offset, &out.first_arrival, &out.last_arrival, &out.timestamp_max})
    *field = static_cast<std::int64_t>(take());
  return out;
}

result<void> put_segment_row(write_transaction& txn, table_id table, mailbox_id partition, segment_row kind,
                             const segment_state& state) {
  auto key = segment_key(partition, kind, state.name);
  if (kind == segment_row::index) big_endian::append(key, static_cast<std::uint64_t>(state.next_offset));
  std::string content;
  big_endian::append(content, state.size);
  big_endian::append(content, state.checksum);
  for (const auto field : {state.next_offset, state.first_arrival, state.last_arrival, state.timestamp_max})
    big_endian::append(content, static_cast<std::uint64_t>(field));
  return put_replica_record(txn, table, key, content);
}

result<std::optional<mailbox_id>> first_mailbox_in(MDB_txn* txn, table_id table, mailbox_id from) {
  auto c = cursor::open(txn, table);
  if (!c) return c.error();
  const auto item = c->seek(id_key{from.value});
  if (!item) return item.error();
  if (!*item) return std::optional<mailbox_id>{};
  if ((*item)->key.size() < sizeof from || message_key::mailbox_of((*item)->key) < from)
    return corrupted("a key has no valid mailbox id");
  return std::optional{message_key::mailbox_of((*item)->key)};
}

result<std::vector<mailbox_id>> mailboxes_in(MDB_txn* txn, table_id table) {
  std::vector<mailbox_id> out;
  while (out.empty() || out.back().value != UINT64_MAX) {
    const auto next = first_mailbox_in(txn, table, {out.empty() ? 0 : out.back().value + 1});
    if (!next) return next.error();
    if (!*next) break;
    out.push_back(**next);
  }
  return out;
}

result<void> erase_keys_with(write_transaction& txn, table_id table, std::string_view prefix) {
  auto c = cursor::open(txn.handle(), table);
  if (!c) return c.error();
  auto item = c->seek(as_key(prefix));
  for (; item && *item && as_text((*item)->key).starts_with(prefix); item = c->next()) {
    if (auto r = c->erase(); !r) return r;
  }
  if (!item) return item.error();
  return {};
}

result<std::vector<segment_state>> segment_table::rows(std::string_view prefix, std::string_view from,
                                                       std::size_t count_max) const {
  auto c = cursor::open(txn_, table_);
  if (!c) return c.error();
  std::vector<segment_state> out;
  auto item = c->seek(as_key(from));
  for (; item && *item && as_text((*item)->key).starts_with(prefix) && out.size() < count_max;
       item = c->next()) {
    const auto state = read_segment_row(**item);
    if (!state) return state.error();
    out.push_back(*state);
  }
  if (!item) return item.error();
  return out;
}

result<std::vector<segment_state>> segment_table::list(mailbox_id partition, kafka::segment_name from,
                                                       std::size_t count_max) const {
  const auto key = segment_key(partition, segment_row::state, from);
  return rows(key.substr(0, segment_name_at), key, count_max);
}

result<segment_state> segment_table::state_of(mailbox_id partition, kafka::segment_name name) const {
  const auto key = segment_key(partition, segment_row::state, name);
  const auto found = find(txn_, table_, as_key(key));
  if (!found) return found.error();
  if (!*found) return segment_state{{name}};
  return read_segment_row({as_key(key), **found});
}

result<std::vector<segment_state>> segment_table::index_of(mailbox_id partition,
                                                           kafka::segment_name name) const {
  const auto key = segment_key(partition, segment_row::index, name);
  return rows(key, key, SIZE_MAX);
}

// The keys lead to an offset directly. A search by time walks on from there.
result<std::uint64_t> segment_table::position_for(mailbox_id partition,
                                                  const kafka::segment_read& request) const {
  const auto prefix = segment_key(partition, segment_row::index, request.segment);
  auto beyond = prefix;
  big_endian::append(beyond, static_cast<std::uint64_t>(std::max<std::int64_t>(request.offset, 0)) + 1);
  auto c = cursor::open(txn_, table_);
  if (!c) return c.error();
  auto item = c->seek(as_key(beyond));
  const auto is_entry = [&] { return item && *item && as_text((*item)->key).starts_with(prefix); };
  if (item) item = *item ? c->previous() : c->last();
  if (item && !is_entry()) item = c->seek(as_key(prefix));
  std::uint64_t position = 0;
  for (; is_entry(); item = c->next()) {
    const auto entry = read_segment_row(**item);
    if (!entry) return entry.error();
    if (!entry->is_before(request)) break;
    position = entry->size;
  }
  if (!item) return item.error();
  return position;
}

}  // namespace posthorn
