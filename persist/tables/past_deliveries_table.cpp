#include "persist/tables/past_deliveries_table.hpp"

#include "mailbox/message/field_table.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

namespace {

constexpr std::size_t head_size = 8, returned_size = 12;
// A bit of `returns`, in the record of one message: it was handed out again, and has not come back.
constexpr std::uint16_t is_out = 0x8000;
// A bit of the sequence: a due time, a size and annotations follow the counts.
constexpr std::uint64_t has_modification = std::uint64_t{1} << 63;
constexpr std::size_t modification_head_size = 10;

// The key of one message: a number that no mailbox has, so that a program that knows only whole mailboxes passes it over. Two
// messages may share one, if more than 2^31 mailboxes or 2^32 messages lie between them: the record says which it is.
constexpr std::uint64_t is_message = std::uint64_t{1} << 63;
id_key key_of(mailbox_id mailbox, sequence at) noexcept {
  // A node and the schema of its cluster both count from 1.
  const std::uint64_t apart = source_of(mailbox) == id_source::schema ? 1U << 30 : 0;
  return id_key{is_message | (mailbox.value ^ apart) << 32 | (at.value & UINT32_MAX)};
}

void append_returned(std::string& to, const past_deliveries::returned_message& m) {
  big_endian::append(to, m.change.empty() ? m.at.value : m.at.value | has_modification);
  big_endian::append(to, m.attempts);
  big_endian::append(to, m.returns);
  if (m.change.empty()) return;
  big_endian::append(to, static_cast<std::uint64_t>(m.change.due));
  big_endian::append(to, static_cast<std::uint16_t>(m.change.annotations.size()));
  to += m.change.annotations;
}

// Returns nullopt if `rest` is too short.
std::optional<past_deliveries::returned_message> take_returned(std::span<const std::byte>& rest) {
  if (rest.size() < returned_size) return std::nullopt;
  const auto at = big_endian::load<std::uint64_t>(rest.data());
  past_deliveries::returned_message out{{at & ~has_modification},
                                        big_endian::load<std::uint16_t>(rest.data() + 8),
                                        big_endian::load<std::uint16_t>(rest.data() + 10)};
  rest = rest.subspan(returned_size);
  if ((at & has_modification) == 0) return out;
  if (rest.size() < modification_head_size) return std::nullopt;
  out.change.due = static_cast<std::int64_t>(big_endian::load<std::uint64_t>(rest.data()));
  const std::size_t size = big_endian::load<std::uint16_t>(rest.data() + 8);
  rest = rest.subspan(modification_head_size);
  if (rest.size() < size) return std::nullopt;
  out.change.annotations = as_text(rest.first(size));
  rest = rest.subspan(size);
  return out;
}

result<void> put_deliveries(write_transaction& txn, table_id table, const id_key& key, std::uint64_t head,
                            std::span<const past_deliveries::returned_message> returned) {
  std::string bytes;
  big_endian::append(bytes, head);
  for (const auto& m : returned) append_returned(bytes, m);
  const auto buffer = txn.reserve(table, key, record::header_size + bytes.size());
  if (!buffer) return buffer.error();
  write_record(*buffer, {0, std::as_bytes(std::span{bytes})}, seed_of_key(key));
  return {};
}

struct noted_message {
  mailbox_id mailbox{};
  past_deliveries::returned_message counts;
};

// Reads a record whose key is that of a message.
result<noted_message> as_noted(const past_deliveries& record) {
  if (record.returned.size() != 1)
    return corrupted("the record of a message's deliveries has an invalid size");
  noted_message out{{record.doubtful_up_to.value}, record.returned.front()};
  out.counts.out = (out.counts.returns & is_out) != 0;
  out.counts.returns = static_cast<std::uint16_t>(out.counts.returns & (is_out - 1));
  return out;
}

}  // namespace

result<past_deliveries> read_past_deliveries(std::span<const std::byte> key,
                                             std::span<const std::byte> value) {
  if (key.size() != 8) return corrupted("the key of past deliveries has an invalid size");
  const auto bytes = read_plain_record(value, seed_of_key(key));
  if (!bytes) return bytes.error();
  if (bytes->size() < head_size) return corrupted("the record of past deliveries has an invalid size");
  past_deliveries out;
  out.doubtful_up_to = {big_endian::load<std::uint64_t>(bytes->data())};
  for (auto rest = bytes->subspan(head_size); !rest.empty();) {
    auto one = take_returned(rest);
    if (!one) return corrupted("the record of past deliveries has an invalid size");
    out.returned.push_back(std::move(*one));
  }
  return out;
}

result<void> past_deliveries_table::open(const write_transaction& txn) {
  return check_lmdb(mdb_dbi_open(txn.handle(), "deliveries", MDB_CREATE, &table_), "opening a table");
}

result<void> past_deliveries_table::write(write_transaction& txn, mailbox_id mailbox,
                                          const past_deliveries& known) const {
  // The id of an outbox between journals would be taken for the key of a message.
  if ((mailbox.value & is_message) != 0) return {};
  if (known.interrupted) return txn.erase(table_, id_key{mailbox.value});
  return put_deliveries(txn, table_, id_key{mailbox.value}, known.doubtful_up_to.value, known.returned);
}

result<void> past_deliveries_table::note(write_transaction& txn, mailbox_id mailbox,
                                         std::span<const past_deliveries::returned_message> counts) const {
  for (auto m : counts) {
    if (m.is_nothing()) continue;
    const auto key = key_of(mailbox, m.at);
    m.returns =
        static_cast<std::uint16_t>(std::min<std::uint16_t>(m.returns, is_out - 1) | (m.out ? is_out : 0));
    if (auto r = put_deliveries(txn, table_, key, mailbox.value, {&m, 1}); !r) return r;
  }
  return {};
}

result<void> past_deliveries_table::forget(write_transaction& txn, mailbox_id mailbox,
                                           std::span<const past_deliveries::returned_message> counts) const {
  for (const auto& m : counts) {
    if (!m.is_nothing()) continue;
    if (auto r = txn.erase(table_, key_of(mailbox, m.at)); !r) return r;
  }
  return {};
}

result<void> past_deliveries_table::forget(write_transaction& txn, mailbox_id mailbox,
                                           std::size_t count_max) const {
  auto c = cursor::open(txn.handle(), table_);
  if (!c) return c.error();
  const auto first = id_key::read(key_of(mailbox, {0}));
  auto item = c->seek(id_key{first});
  for (; item && *item && count_max > 0 && id_key::read((*item)->key) >> 32 == first >> 32; --count_max) {
    if (auto r = c->erase(); !r) return r;
    item = c->next();
  }
  if (!item) return item.error();
  return {};
}

result<void> past_deliveries_table::erase(write_transaction& txn, const content& known) const {
  for (const auto& [mailbox, its] : known) {
    const auto noted = read_notes(txn.handle(), mailbox, {{0}, {UINT64_MAX}});
    if (!noted) return noted.error();
    for (const auto& m : *noted) {
      if (auto r = txn.erase(table_, key_of(mailbox, m.at)); !r) return r;
    }
    if (auto r = write(txn, mailbox, {.interrupted = true}); !r) return r;
  }
  return {};
}

result<std::vector<past_deliveries::returned_message>> past_deliveries_table::read_notes(
    MDB_txn* txn, mailbox_id mailbox, sequence_range where) const {
  std::vector<past_deliveries::returned_message> out;
  auto c = cursor::open(txn, table_);
  if (!c) return c.error();
  const auto first = id_key::read(key_of(mailbox, {0}));
  auto item = c->seek(id_key{first});
  for (; item && *item; item = c->next()) {
    const auto known = read_past_deliveries((*item)->key, (*item)->value);
    if (!known) return corrupted_by("in table deliveries: ", known.error());
    if (id_key::read((*item)->key) >> 32 != first >> 32) break;
    const auto one = as_noted(*known);
    if (!one) return corrupted_by("in table deliveries: ", one.error());
    if (one->mailbox == mailbox && where.first <= one->counts.at && one->counts.at <= where.last)
      out.push_back(one->counts);
  }
  if (!item) return item.error();
  std::ranges::sort(out, {}, &past_deliveries::returned_message::at);
  return out;
}

result<past_deliveries_table::content> past_deliveries_table::read(MDB_txn* txn,
                                                                   const mailbox_test& skips) const {
  content out, noted;
  auto c = cursor::open(txn, table_);
  if (!c) return c.error();
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    auto known = read_past_deliveries((*item)->key, (*item)->value);
    if (!known) return corrupted_by("in table deliveries: ", known.error());
    const auto key = id_key::read((*item)->key);
    if ((key & is_message) == 0) {
      out.emplace(mailbox_id{key}, std::move(*known));
      continue;
    }
    const auto one = as_noted(*known);
    if (!one) return corrupted_by("in table deliveries: ", one.error());
    if (skips && skips(one->mailbox) && !out.contains(one->mailbox)) continue;
    noted[one->mailbox].returned.push_back(one->counts);
  }
  if (!item) return item.error();
  for (auto& [mailbox, its] : noted) {
    std::sort(its.returned.begin(), its.returned.end(),
              [](const auto& a, const auto& b) { return a.at < b.at; });
    const auto [found, killed] = out.try_emplace(mailbox);
    if (killed) {
      found->second = {{std::numeric_limits<std::uint64_t>::max()}, std::move(its.returned), true};
    } else if (found->second.returned.empty()) {
      found->second.returned = std::move(its.returned);  // they were too many for one record
    }
  }
  return out;
}

}  // namespace posthorn
