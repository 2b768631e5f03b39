#include "persist/tables/receipt_table.hpp"

#include "mailbox/queue/sequence_set.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"

#include <algorithm>
#include <string>

namespace posthorn {

receipt joined(receipt one, const receipt& other) {
  sequence_set taken;
  for (const auto& range : one.taken) taken.add(range);
  for (const auto& range : other.taken) taken.add(range);
  one.number = std::max(one.number, other.number);
  one.taken = taken.ranges();
  return one;
}

std::string receipt_key(mailbox_id outbox, node_number from) {
  std::string key;
  big_endian::append(key, outbox.value);
  big_endian::append(key, from.value);
  return key;
}

std::string receipt_value(const receipt& one) {
  std::string bytes;
  big_endian::append(bytes, one.number);
  for (const auto& range : one.taken) {
    big_endian::append(bytes, range.first.value);
    big_endian::append(bytes, range.last.value);
  }
  return bytes;
}

result<receipt> receipt_in(mailbox_id outbox, node_number from, std::span<const std::byte> value) {
  if (value.size() % 16 != 8) return corrupted("a receipt has an invalid size");
  receipt out{outbox, from, id_key::read(value), {}};
  for (auto rest = value.subspan(8); !rest.empty(); rest = rest.subspan(16)) {
    out.taken.push_back({{id_key::read(rest)}, {id_key::read(rest.subspan(8))}});
  }
  return out;
}

result<receipt> read_receipt_record(const cursor::item& item) {
  if (item.key.size() != 16) return corrupted("a key has an invalid size");
  const auto bytes = read_plain_record(item.value, seed_of_key(item.key));
  if (!bytes) return bytes.error();
  return receipt_in({id_key::read(item.key)}, {id_key::read(item.key.subspan(8))}, *bytes);
}

result<void> receipt_table::open(const write_transaction& txn) {
  return check_lmdb(mdb_dbi_open(txn.handle(), "receipts", MDB_CREATE, &table_), "opening a table");
}

result<void> receipt_table::write(write_transaction& txn, std::span<const receipt> receipts) const {
  for (const auto& one : receipts) {
    const auto bytes = receipt_value(one);
    const auto key = receipt_key(one.outbox, one.from);
    const auto room = txn.reserve(table_, as_key(key), record::header_size + bytes.size());
    if (!room) return room.error();
    write_record(*room, {0, as_key(bytes)}, seed_of_key(as_key(key)));
  }
  return {};
}

result<void> receipt_table::erase(write_transaction& txn, mailbox_id outbox) const {
  auto c = cursor::open(txn.handle(), table_);
  if (!c) return c.error();
  const id_key begin{outbox.value};
  auto item = c->seek(begin);
  for (; item && *item && as_text((*item)->key).starts_with(as_text(begin)); item = c->seek(begin)) {
    if (auto erased = c->erase(); !erased) return erased;
  }
  if (!item) return item.error();
  return {};
}

result<receipt> receipt_table::read(MDB_txn* txn, mailbox_id outbox, node_number from) const {
  const auto key = receipt_key(outbox, from);
  const auto stored = find(txn, table_, as_key(key));
  if (!stored) return stored.error();
  if (!*stored) return receipt{outbox, from, 0, {}};
  return read_receipt_record({as_key(key), **stored});
}

}  // namespace posthorn
