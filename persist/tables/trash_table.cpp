#include "persist/tables/trash_table.hpp"

#include "persist/lmdb/flat_message.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/schema.capnp.h"

#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t bin_key_size = 24;

// A key has the mailbox, the entry, and the last sequence of the part. This gives as much of its beginning as is known.
std::string bin_key_begin(std::optional<mailbox_id> mailbox, std::optional<trash_id> entry) {
  std::string key;
  if (mailbox) big_endian::append(key, mailbox->value);
  if (entry) big_endian::append(key, entry->value);
  return key;
}

capnp::Data::Reader data_of_text(std::string_view text) {
  return {reinterpret_cast<const kj::byte*>(text.data()), text.size()};
}
std::string text_of_data(capnp::Data::Reader data) { return {data.asChars().begin(), data.size()}; }

void fill_bin_record(wire::BinRecord::Builder fields, const trash_entry& part) {
  fields.setVhost(data_of_text(part.vhost));
  fields.setQueue(data_of_text(part.queue));
  fields.setUser(data_of_text(part.user));
  fields.setReason(static_cast<std::uint8_t>(part.why));
  fields.setSince(part.since);
  fields.setVhostIdentity(part.vhost_identity);
  fields.setAutoDelete(part.definition.auto_delete);
  fields.setArguments(data_of_text(part.definition.arguments));
  const auto all = part.sequences.ranges();
  auto ranges = fields.initRanges(static_cast<unsigned>(all.size()));
  for (unsigned i = 0; i < ranges.size(); ++i) {
    ranges[i].setFirst(all[i].first.value);
    ranges[i].setLast(all[i].last.value);
  }
  auto targets = fields.initTargets(static_cast<unsigned>(part.targets.size()));
  for (unsigned i = 0; const auto& [queue, first] : part.targets) {
    targets[i].setQueue(data_of_text(queue));
    targets[i++].setFirst(first.value);
  }
  auto bindings = fields.initBindings(static_cast<unsigned>(part.definition.bindings.size()));
  for (unsigned i = 0; const auto& binding : part.definition.bindings) {
    bindings[i].setSource(data_of_text(binding.exchange));
    bindings[i].setRoutingKey(data_of_text(binding.routing_key));
    bindings[i++].setArguments(data_of_text(binding.arguments));
  }
}

trash_entry bin_entry_of(wire::BinRecord::Reader fields) {
  trash_entry out;
  out.vhost = text_of_data(fields.getVhost());
  out.queue = text_of_data(fields.getQueue());
  out.user = text_of_data(fields.getUser());
  out.why = static_cast<trash_reason>(fields.getReason());
  out.since = fields.getSince();
  out.vhost_identity = fields.getVhostIdentity();
  out.definition.auto_delete = fields.getAutoDelete();
  out.definition.arguments = text_of_data(fields.getArguments());
  for (const auto range : fields.getRanges()) out.sequences.add({{range.getFirst()}, {range.getLast()}});
  for (const auto target : fields.getTargets())
    out.targets[text_of_data(target.getQueue())] = {target.getFirst()};
  for (const auto b : fields.getBindings()) {
    out.definition.bindings.push_back(
        {text_of_data(b.getSource()), text_of_data(b.getRoutingKey()), text_of_data(b.getArguments())});
  }
  return out;
}

}  // namespace

std::string encode_bin_part(const trash_entry& part) {
  capnp::MallocMessageBuilder message;
  fill_bin_record(message.initRoot<wire::BinRecord>(), part);
  const auto words = capnp::messageToFlatArray(message);
  return {words.asChars().begin(), words.asChars().size()};
}

result<trash_entry> decode_bin_part(std::span<const std::byte> bytes) {
  auto out = read_flat<wire::BinRecord>(bytes, "an entry of the trash", bin_entry_of);
  if (!out) return out;
  if (out->why > trash_reason::deleted) return corrupted("an entry has an unknown reason");
  return out;
}

result<trash_entry> read_bin_record(const cursor::item& item) {
  if (item.key.size() != bin_key_size) return corrupted("a key has an invalid size");
  const auto bytes = read_plain_record(item.value, seed_of_key(item.key));
  if (!bytes) return bytes.error();
  auto out = decode_bin_part(*bytes);
  if (!out) return out;
  out->mailbox = {id_key::read(item.key)};
  out->id = {id_key::read(item.key.subspan(8))};
  return out;
}

result<void> trash_table::open(const write_transaction& txn) {
  return check_lmdb(mdb_dbi_open(txn.handle(), "bin", MDB_CREATE, &table_), "opening a table");
}

result<void> trash_table::write(write_transaction& txn, const trash_entry& part) const {
  expects(part.mailbox != mailbox_id{}, "an entry of the trash has a mailbox");
  auto key = bin_key_begin(part.mailbox, part.id);
  big_endian::append(key, part.sequences.last().value);
  constexpr std::size_t usual_size = 512;
  return put_flat<wire::BinRecord>(txn, table_, as_key(key), usual_size,
                                   [&](wire::BinRecord::Builder fields) { fill_bin_record(fields, part); });
}

result<void> trash_table::erase(write_transaction& txn, mailbox_id mailbox,
                                std::optional<trash_id> entry) const {
  auto c = cursor::open(txn.handle(), table_);
  if (!c) return c.error();
  const auto begin = bin_key_begin(mailbox, entry);
  auto item = c->seek(as_key(begin));
  for (; item && *item && as_text((*item)->key).starts_with(begin); item = c->seek(as_key(begin))) {
    if (auto erased = c->erase(); !erased) return erased;
  }
  if (!item) return item.error();
  return {};
}

result<std::vector<trash_entry>> trash_table::read(MDB_txn* txn, std::optional<mailbox_id> mailbox) const {
  auto parts = read_parts(txn, mailbox);
  if (!parts) return parts;
  std::vector<trash_entry> out;
  for (auto& part : *parts) {
    if (!out.empty() && out.back().mailbox == part.mailbox && out.back().id == part.id) {
      out.back().add(part);
    } else {
      out.push_back(std::move(part));
    }
  }
  return out;
}

result<std::vector<trash_entry>> trash_table::read_parts(MDB_txn* txn,
                                                         std::optional<mailbox_id> mailbox) const {
  std::vector<trash_entry> out;
  auto c = cursor::open(txn, table_);
  if (!c) return c.error();
  const auto begin = bin_key_begin(mailbox, {});
  auto item = mailbox ? c->seek(as_key(begin)) : c->first();
  for (; item && *item && as_text((*item)->key).starts_with(begin); item = c->next()) {
    auto part = read_bin_record(**item);
    if (!part) return corrupted_by("in table bin: ", part.error());
    out.push_back(std::move(*part));
  }
  if (!item) return item.error();
  return out;
}

}  // namespace posthorn
