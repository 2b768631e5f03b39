#include "persist/tools/merged_store.hpp"

#include "mailbox/message/addressed_message.hpp"
#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/replicas/decoded_change.hpp"
#include "persist/replicas/restored_transactions.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tools/backup_pieces.hpp"
#include "persist/tools/segment_backup.hpp"

#include <deque>
#include <system_error>

namespace posthorn {

namespace fs = std::filesystem;

namespace {

constexpr const char *growing_folder = "store", *growing_file = "data.mdb.copying";

// Each node keeps its outbox for a mailbox with one replica under the same id, which may be that mailbox's own. Here it gets an id
// like that of an outbox between journals.
mailbox_id merged_outbox(node_number of, mailbox_id stored_under) {
  return outbox_between(
      lasting_hash("node " + std::to_string(of.value) + " under " + std::to_string(stored_under.value)),
      is_outbox_for_actors(stored_under) ? outbox_for::actors : outbox_for::queue);
}

bool is_outbox_of_node(node_number node, mailbox_id id) noexcept {
  return !is_between_journals(id) && (source_of(id) == id_source::outbox || home_of(id) != node);
}

// The address has the id, and no names.
envelope_ptr addressed_to(mailbox_id queue, const envelope& message) {
  const auto to = std::string{as_text(id_key{queue.value})} + std::string(2, '\0');
  return message.is_encrypted() ? with_clear_address(to, message) : with_address(to, message);
}

template <class Definition>
result<void> add_definition(result<std::pair<std::string, Definition>> decoded,
                            std::optional<std::uint64_t> id, std::map<std::string, recovered_vhost>& vhosts,
                            std::vector<Definition> recovered_vhost::*list) {
  if (!decoded) return decoded.error();
  if (id) decoded->second.id = {*id};
  (vhosts[decoded->first].*list).push_back(std::move(decoded->second));
  return {};
}

topology::changes as_changes(const recovered_vhost& vhost) {
  topology::changes out;
  for (auto one : vhost.exchanges) {
    one.group = {};
    out.emplace_back(exchange_added{std::move(one)});
  }
  for (auto one : vhost.queues) {
    one.group = {};
    out.emplace_back(queue_added{std::make_shared<const queue_definition>(std::move(one))});
  }
  for (const auto& one : vhost.bindings)
    out.emplace_back(binding_added{std::make_shared<const binding_definition>(one)});
  return out;
}

error cannot_make(const fs::path& what, const std::error_code& why) {
  auto text = "cannot create " + what.string() + ": " + why.message();
  return why == std::errc::no_space_on_device ? overloaded(std::move(text)) : refused(std::move(text));
}

}  // namespace

result<void> copied_definitions::add(std::string_view data) {
  const auto records = records_in_piece(data);
  if (!records) return records.error();
  for (const auto& [table, item] : *records) {
    if (table == "access") {
      auto one = read_access_record(item.key, item.value);
      if (!one) return one.error();
      access.push_back(std::move(*one));
      continue;
    }
    const auto id = table == "exchanges" || item.key.size() != 8 ? 0 : id_key::read(item.key);
    const auto bytes = read_plain_record(item.value, seed_of(id));
    if (!bytes) return corrupted_by("in table " + std::string{table} + ": ", bytes.error());
    auto added = table == "exchanges"
                     ? add_definition(decode_exchange(*bytes), {}, vhosts, &recovered_vhost::exchanges)
                 : table == "queues"
                     ? add_definition(decode_queue(*bytes), id, vhosts, &recovered_vhost::queues)
                     : add_definition(decode_binding(*bytes), id, vhosts, &recovered_vhost::bindings);
    if (!added) return added;
  }
  return {};
}

result<std::unique_ptr<merged_store>> merged_store::begin(const fs::path& scratch) {
  std::error_code failed;
  make_private_directory(scratch, failed);
  if (failed) return cannot_make(scratch, failed);
  auto lock = directory_lock::take(scratch);
  if (!lock) return refused("another backup may be writing there: " + lock.error().text);
  std::unique_ptr<merged_store> made{new merged_store{scratch, std::move(*lock)}};
  const auto folder = scratch / growing_folder;
  fs::remove_all(folder, failed);
  auto opened = store::open({.directory = folder, .log_size = 0});
  if (!opened) return opened.error();
  made->store_ = std::move(*opened);
  fs::rename(folder / "data.mdb", folder / growing_file, failed);
  if (failed) return cannot_make(folder / growing_file, failed);
  return made;
}

merged_store::~merged_store() {
  store_.reset();
  std::error_code ignored;
  fs::remove_all(scratch_ / growing_folder, ignored);
  // Whatever else lies there is not this object's to remove.
  fs::remove(scratch_ / "node.lock", ignored);
  fs::remove(scratch_, ignored);
}

void merged_store::expect(const copied_definitions& all) {
  for (const auto& [name, vhost] : all.vhosts) {
    for (const auto& queue : vhost.queues) {
      if (is_topic_mailbox(queue)) topic_mailboxes_.insert(queue.id);
    }
  }
}

result<void> merged_store::add(node_number from, std::int64_t clock_ahead, std::string_view part,
                               std::string data) {
  if (part == notes_part) return add_notes(data, clock_ahead);
  return add_slice(part == own_part ? std::optional{from} : std::nullopt, std::move(data));
}

result<void> merged_store::add_notes(std::string_view data, std::int64_t clock_ahead) {
  const auto records = records_in_piece(data);
  if (!records) return records.error();
  atomic_writes with;
  for (const auto& [table, item] : *records) {
    if (table == "receipts") {
      auto one = read_receipt_record(item);
      if (!one) return one.error();
      add_receipt(std::move(*one));
      continue;
    }
    auto one = read_seen_record(item.key, item.value);
    if (!one) return one.error();
    auto& until = one->what.expires_at;
    if (until != 0 && __builtin_add_overflow(until, clock_ahead, &until)) until = INT64_MAX;
    with.seen.push_back(*one);
  }
  const mailbox_write write{{}, nullptr, &with};
  return store_->commit({.mailboxes = {&write, 1}});
}

result<void> merged_store::add_slice(std::optional<node_number> owner, std::string data) {
  auto slice = decode_change(std::make_shared<const std::string>(std::move(data)), 0);
  if (!slice) return slice.error();
  std::deque<journal_batch> batches;
  std::vector<mailbox_write> writes;
  for (auto& one : slice->batches) {
    const bool is_renamed = owner && is_outbox_of_node(*owner, one.mailbox);
    auto& batch = batches.emplace_back();
    for (const auto& each : one.messages) {
      auto message = envelope::read_stored(each.bytes);
      if (!message) return message.error();
      if (is_renamed && !is_outbox_for_actors(one.mailbox)) *message = addressed_to(one.mailbox, **message);
      batch.appends.push_back({each.at, std::move(*message), false, each.expires_at});
    }
    message_count_ += batch.appends.size();
    batch.counts = std::move(one.counts);
    for (const auto& record : std::exchange(one.with.records, {})) {
      if (auto kept = receipt_in_record(record.key, record.value)) add_receipt(std::move(*kept));
      if (const auto seen = seen_in_record(record, 0)) one.with.seen.push_back(*seen);
      if (is_transaction_record(record)) transactions_.push_back(record);
      if (topic_mailboxes_.contains(record.of) && !is_record_of_raft_group(record.key, record.value))
        one.with.records.push_back(record);
    }
    for (const auto& log : one.logs) {
      if (topic_mailboxes_.contains(log.partition)) one.with.logs.push_back(log.to_write());
    }
    writes.push_back({is_renamed ? merged_outbox(*owner, one.mailbox) : one.mailbox, &batch, &one.with});
  }
  return store_->commit({.mailboxes = writes});
}

// A mailbox that was not always replicated has an older receipt on its first leader.
void merged_store::add_receipt(receipt one) {
  if (one.from.value <= node_number_max) {
    const auto outbox = merged_outbox(one.from, one.outbox);
    if (is_outbox_for_actors(outbox)) one.outbox = outbox;
    one.from = {outbox.value};
  }
  auto& kept = receipts_[{one.outbox, one.from}];
  if (is_outbox_for_actors(one.outbox)) {
    kept = joined(std::move(one), kept);
  } else if (kept.number < one.number) {
    kept = std::move(one);
  }
}

result<void> merged_store::finish(const copied_definitions& all, const fs::path& directory) {
  std::deque<topology::changes> changes;
  std::vector<topology_write> topologies;
  for (const auto& [name, vhost] : all.vhosts)
    topologies.push_back({name, changes.emplace_back(as_changes(vhost))});
  atomic_writes with;
  for (const auto& [key, one] : receipts_) with.receipts.push_back(one);
  auto parts = committed_parts(transactions_);
  if (!parts) return parts.error();
  with.records = std::move(*parts);
  const mailbox_write write{{}, nullptr, &with};
  if (auto r = store_->commit({.mailboxes = {&write, 1}, .topologies = topologies, .access = all.access}); !r)
    return r;
  store_.reset();
  std::error_code failed;
  if (const auto segments = scratch_ / growing_folder / partitions_folder; fs::exists(segments, failed)) {
    remove_segments(directory);  // An interrupted backup may have left some.
    fs::rename(segments, directory / partitions_folder, failed);
    if (auto r = sync_directory(directory); !r) return r;
  }
  if (failed) return cannot_make(directory / partitions_folder, failed);
  fs::rename(scratch_ / growing_folder / growing_file, directory / "data.mdb", failed);
  if (failed) return cannot_make(directory / "data.mdb", failed);
  if (auto r = sync_directory(directory); !r) return r;
  return sync_way_to(directory);
}

}  // namespace posthorn
