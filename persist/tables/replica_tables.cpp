#include "persist/tables/replica_tables.hpp"

#include "persist/lmdb/record.hpp"

namespace posthorn {

namespace {

// A count is followed by a due time and annotations if its message was modified.
constexpr std::size_t plain_count_size = 5, modified_count_size_min = 13;

bool has_replica_sizes(std::string_view table, std::string_view key, std::size_t content) noexcept {
  if (table == "groups") return key.size() == 8 && content == 8;
  if (table == "replicas") return key.size() == 8 && content == 16;
  if (key.size() < 9) return false;
  switch (static_cast<replica_key>(key[8])) {
    case replica_key::succession:
    case replica_key::listed:
    case replica_key::mailbox: return key.size() == 17;
    case replica_key::count:
      return key.size() == 17 && (content == plain_count_size || content >= modified_count_size_min);
    case replica_key::outlines: return key.size() == 17 && content % message_outline::stored_size == 0;
    case replica_key::path:
    case replica_key::record: return true;
  }
  return false;
}

// Reads the rows of `group_members` that have one prefix.
class member_rows {
public:
  member_rows(cursor rows, group_id label, replica_key kind)
      : rows_{std::move(rows)}, label_{label}, prefix_{key_under(label.value, kind)} {}

  [[nodiscard]] group_id label() const noexcept { return label_; }
  // Returns nullopt after the last row.
  [[nodiscard]] const std::optional<std::string>& member() const noexcept { return member_; }

  result<void> seek(std::string_view from) { return take(rows_.seek(as_key(prefix_ + std::string{from}))); }
  result<void> next() { return take(rows_.next()); }

private:
  result<void> take(const result<std::optional<cursor::item>>& item) {
    member_.reset();
    if (!item) return item.error();
    if (!*item || !as_text((*item)->key).starts_with(prefix_)) return {};
    if (auto r = read_replica_record("group_members", **item); !r) return r.error();
    member_.emplace(as_text((*item)->key).substr(prefix_.size()));
    return {};
  }

  cursor rows_;
  group_id label_;
  std::string prefix_;
  std::optional<std::string> member_;
};

// Returns null if all are at their end.
member_rows* with_first_member(std::vector<member_rows>& all) {
  member_rows* out = nullptr;
  for (auto& one : all) {
    if (one.member() && (out == nullptr || *one.member() < *out->member())) out = &one;
  }
  return out;
}

}  // namespace

std::string key_under(std::uint64_t id, replica_key kind, std::string_view rest) {
  std::string key{as_text(id_key{id})};
  key += static_cast<char>(kind);
  key += rest;
  return key;
}

std::string key_under(std::uint64_t id, replica_key kind, std::uint64_t number) {
  return key_under(id, kind, as_text(id_key{number}));
}

result<std::span<const std::byte>> read_replica_record(std::string_view table, const cursor::item& item) {
  auto content = read_plain_record(item.value, seed_of_key(item.key));
  if (content && has_replica_sizes(table, as_text(item.key), content->size())) return content;
  return corrupted("in table " + std::string{table} + ": " +
                   (content ? "a record has an invalid size" : content.error().text));
}

past_deliveries::returned_message delivery_count_in(sequence at, std::span<const std::byte> content) {
  past_deliveries::returned_message out{at, big_endian::load<std::uint16_t>(content.data()),
                                        big_endian::load<std::uint16_t>(content.data() + 2),
                                        content[4] != std::byte{0}};
  if (content.size() == plain_count_size) return out;
  out.change.due =
      static_cast<std::int64_t>(big_endian::load<std::uint64_t>(content.data() + plain_count_size));
  out.change.annotations = as_text(content.subspan(modified_count_size_min));
  return out;
}

result<void> put_replica_record(write_transaction& txn, table_id table, std::string_view key,
                                std::string_view content) {
  const auto room = txn.reserve(table, as_key(key), record::header_size + content.size());
  if (!room) return room.error();
  write_record(*room, {0, as_key(content)}, seed_of_key(as_key(key)));
  return {};
}

result<void> put_group_index(write_transaction& txn, const store_tables& tables, group_id group,
                             std::uint64_t index) {
  return put_replica_record(txn, tables.groups, as_text(id_key{group.value}), as_text(id_key{index}));
}

std::optional<receipt> receipt_in_record(std::string_view key, std::string_view value) {
  if (key.size() != 17 || key.front() != 'r') return std::nullopt;
  auto read =
      receipt_in({id_key::read(as_key(key.substr(1)))}, {id_key::read(as_key(key.substr(9)))}, as_key(value));
  return read ? std::optional{std::move(*read)} : std::nullopt;
}

result<void> put_mailbox_record(write_transaction& txn, const store_tables& tables,
                                const mailbox_record& one) {
  const auto key = key_under(one.of.value, replica_key::record, one.key);
  return one.value.empty() ? txn.erase(tables.replica_notes, as_key(key))
                           : put_replica_record(txn, tables.replica_notes, key, one.value);
}

outline_block outline_block_in(const cursor::item& item) {
  if (item.key.size() < 9 || static_cast<replica_key>(item.key[8]) != replica_key::outlines) return {};
  const auto content = read_replica_record("replica_notes", item);
  if (!content) return {};
  return {{id_key::read(item.key)}, decode_outlines({id_key::read(item.key.subspan(9))}, *content)};
}

result<void> replica_tables::each(std::string_view name, table_id table, const std::string& prefix,
                                  std::string_view from, const visitor& visit) const {
  auto c = cursor::open(txn_, table);
  if (!c) return c.error();
  const auto begin = prefix + std::string{from};
  auto item = begin.empty() ? c->first() : c->seek(as_key(begin));
  for (; item && *item && as_text((*item)->key).starts_with(prefix); item = c->next()) {
    const auto content = read_replica_record(name, **item);
    if (!content) return content.error();
    const auto goes_on = visit(as_text((*item)->key).substr(prefix.size()), *content);
    if (!goes_on) return goes_on.error();
    if (!*goes_on) break;
  }
  if (!item) return item.error();
  return {};
}

result<std::map<group_id, std::uint64_t>> replica_tables::indices() const {
  std::map<group_id, std::uint64_t> out;
  const auto read = each("groups", tables_.groups, {}, {}, [&](auto key, auto content) {
    out[{id_key::read(as_key(key))}] = id_key::read(content);
    return true;
  });
  if (!read) return read.error();
  return out;
}

result<replica_standing> replica_tables::standing(mailbox_id mailbox) const {
  const id_key key{mailbox.value};
  const auto found = find(txn_, tables_.replicas, key);
  if (!found) return found.error();
  if (!*found) return replica_standing{};
  const auto content = read_replica_record("replicas", {key, **found});
  if (!content) return content.error();
  return replica_standing{{id_key::read(*content)}, {id_key::read(content->subspan(8))}};
}

result<stored_successions> replica_tables::successions() const {
  stored_successions out;
  const auto read = each_row({}, replica_key::succession, {}, [&](auto key, auto content) -> result<bool> {
    auto one = succession_record::decode(content);
    if (!one) return one.error();
    out.records.emplace(group_id{id_key::read(as_key(key))}, std::move(*one));
    return true;
  });
  if (!read) return read.error();
  return out;
}

result<group_id> replica_tables::group_of(mailbox_id mailbox) const {
  const auto stored = standing(mailbox);
  if (!stored) return stored.error();
  if (stored->group == group_id{}) return group_id{};
  const auto is_replaced =
      find(txn_, tables_.group_members, as_key(key_under(0, replica_key::succession, stored->group.value)));
  if (!is_replaced) return is_replaced.error();
  if (!*is_replaced) return stored->group;
  const auto known = successions();
  if (!known) return known.error();
  auto group = group_of_member(*known, stored->group, replica_key::mailbox, as_text(id_key{mailbox.value}));
  if (group && *group == group_id{}) return stored->group;
  return group;
}

result<group_id> replica_tables::group_of_member(const stored_successions& known, group_id label,
                                                 replica_key kind, std::string_view member) const {
  if (!known.is_replaced(label)) return label;
  if (kind == replica_key::path) return known.group_of(label, member);
  const auto path = tables_.actors.path_of(txn_, {id_key::read(as_key(member))});
  if (!path) return path.error();
  return *path ? known.group_of(label, **path) : group_id{};
}

result<void> replica_tables::each_member(group_id group, replica_key kind, std::string_view from,
                                         const visitor& visit) const {
  const auto known = successions();
  if (!known) return known.error();
  if (known->is_replaced(group)) return {};
  auto labels = known->ancestors_of(group);
  if (labels.empty()) return each_row(group, kind, from, visit);
  labels.push_back(group);
  std::vector<member_rows> all;
  for (const auto label : labels) {
    auto rows = cursor::open(txn_, tables_.group_members);
    if (!rows) return rows.error();
    if (auto r = all.emplace_back(std::move(*rows), label, kind).seek(from); !r) return r;
  }
  while (auto* const first = with_first_member(all)) {
    const auto owner = group_of_member(*known, first->label(), kind, *first->member());
    if (!owner) return owner.error();
    const auto goes_on = *owner == group ? visit(*first->member(), {}) : result<bool>{true};
    if (!goes_on) return goes_on.error();
    if (!*goes_on) break;
    if (auto r = first->next(); !r) return r;
  }
  return {};
}

result<void> replica_tables::each_row(group_id label, replica_key kind, std::string_view from,
                                      const visitor& visit) const {
  return each("group_members", tables_.group_members, key_under(label.value, kind), from, visit);
}

result<sequence> replica_tables::last_message(mailbox_id mailbox, sequence up_to) const {
  auto c = cursor::open(txn_, tables_.messages);
  if (!c) return c.error();
  auto item = c->seek(part_key{mailbox, up_to, UINT32_MAX});
  if (item) item = *item ? c->previous() : c->last();
  if (!item) return item.error();
  if (!*item || (*item)->key.size() < message_key::size || message_key::mailbox_of((*item)->key) != mailbox)
    return sequence{};
  return message_key::sequence_of((*item)->key);
}

result<std::vector<past_deliveries::returned_message>> replica_tables::counts(mailbox_id mailbox,
                                                                              sequence_range where) const {
  std::vector<past_deliveries::returned_message> out;
  const auto take = [&](std::string_view key, std::span<const std::byte> content) {
    const sequence at{id_key::read(as_key(key))};
    if (where.last < at) return false;
    out.push_back(delivery_count_in(at, content));
    return true;
  };
  const auto read = each("replica_notes", tables_.replica_notes, key_under(mailbox.value, replica_key::count),
                         as_text(id_key{where.first.value}), take);
  if (!read) return read.error();
  return out;
}

result<std::map<std::string, std::string>> replica_tables::records(mailbox_id mailbox) const {
  std::map<std::string, std::string> out;
  const auto take = [&](auto key, auto content) { return out.emplace(key, as_text(content)).second; };
  const auto read =
      each("replica_notes", tables_.replica_notes, key_under(mailbox.value, replica_key::record), {}, take);
  if (!read) return read.error();
  return out;
}

result<std::span<const std::byte>> replica_tables::note(const std::string& key) const {
  const auto found = find(txn_, tables_.replica_notes, as_key(key));
  if (!found) return found.error();
  if (!*found) return std::span<const std::byte>{};
  return read_replica_record("replica_notes", {as_key(key), **found});
}

result<std::string> replica_tables::record_of(mailbox_id mailbox, std::string_view key) const {
  const auto content = note(key_under(mailbox.value, replica_key::record, key));
  if (!content) return content.error();
  return std::string{as_text(*content)};
}

result<std::vector<message_outline>> replica_tables::outlines(mailbox_id mailbox, sequence at) const {
  const auto first = outline_block_of(at).first;
  const auto content = note(key_under(mailbox.value, replica_key::outlines, first.value));
  if (!content) return content.error();
  return decode_outlines(first, *content);
}

result<void> replica_tables::each_outline_block(mailbox_id mailbox, const visitor& visit,
                                                sequence from) const {
  return each("replica_notes", tables_.replica_notes, key_under(mailbox.value, replica_key::outlines),
              as_text(id_key{outline_block_of(from).first.value}), visit);
}

}  // namespace posthorn
