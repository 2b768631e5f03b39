// Mailboxes of a node alone become those of a group, and the other way round. Their messages stay where they lie.
#include "mailbox/message/outbox_ids.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/replicas/replica_transaction.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/store/restored_streams.hpp"
#include "persist/tables/definitions.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// Returns what is added to a time in this store to get the cluster time.
result<std::int64_t> stored_clock_ahead(MDB_txn* txn, const store_tables& tables) {
  const auto clock = read_kept_clock(txn, tables.meta);
  if (!clock) return clock.error();
  return *clock ? (*clock)->cluster_ahead.value_or((*clock)->ahead) : 0;
}

// Moves the deduplication keys of an exchange from the table `seen` into records, which are replicated.
result<void> move_seen_to_records(write_transaction& txn, const store_tables& tables, mailbox_id exchange,
                                  mailbox_delta& into) {
  const auto seen = tables.seen.read(txn.handle(), exchange);
  if (!seen) return seen.error();
  if (seen->empty()) return {};
  const auto ahead = stored_clock_ahead(txn.handle(), tables);
  if (!ahead) return ahead.error();
  for (const auto& one : *seen) {
    auto made = seen_as_record({exchange, one}, *ahead);
    into.records[made.key] = std::move(made.value);
  }
  if (auto r = tables.seen.erase(txn, exchange, SIZE_MAX); !r) return r.error();
  return {};
}

result<void> dissolve_exchanges(write_transaction& txn, const store_tables& tables) {
  auto c = cursor::open(txn.handle(), tables.exchanges);
  if (!c) return c.error();
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    const auto stored = read_plain_record((*item)->value, seed_of(0));
    if (!stored) return corrupted_by("in table exchanges: ", stored.error());
    auto exchange = decode_exchange(*stored);
    if (!exchange) return exchange.error();
    if (std::exchange(exchange->second.group, {}) == group_id{}) continue;
    const auto bytes = encode(exchange->first, exchange->second);
    const auto key = name_key(exchange->first, exchange->second.name);
    const auto room = c->reserve(as_key(key), record::header_size + bytes.size());
    if (!room) return room.error();
    write_record(*room, {0, bytes}, seed_of(0));
  }
  if (!item) return item.error();
  return {};
}

}  // namespace

result<void> replica_transaction::adopt(group_id group, std::span<const mailbox_id> mailboxes,
                                        std::span<const std::string> name_ranges) {
  for (const auto& path : name_ranges) {
    const auto first = tables_.actors.entries().read(txn_.handle(), {path, {}, {}, 1});
    if (!first) return first.error();
    if (first->empty()) continue;
    if (auto r = add_member(key_under(group.value, replica_key::path, path)); !r) return r;
  }
  const auto deliveries = tables_.deliveries.read(txn_.handle());
  if (!deliveries) return deliveries.error();
  const past_deliveries none;
  for (const auto mailbox : mailboxes) {
    // Its queue was deleted meanwhile.
    if (erasures_.covers(mailbox, sequence_end)) continue;
    const auto known = deliveries->find(mailbox);
    if (auto r = adopt_one(group, mailbox, known == deliveries->end() ? none : known->second); !r) return r;
  }
  return write_index(group, 1);
}

result<void> replica_transaction::adopt_one(group_id group, mailbox_id mailbox,
                                            const past_deliveries& known) {
  auto used = read().last_message(mailbox);
  if (!used) return used.error();
  const auto gap = read_stream_gap(txn_.handle(), tables_, mailbox);
  if (!gap) return gap.error();
  *used = std::max(*used, *gap);
  const auto& graves = erasures_.messages();
  for (auto at = graves.lower_bound({mailbox, {}}); at != graves.end() && at->first.first == mailbox; ++at)
    *used = std::max(*used, at->second);
  const auto bin = tables_.bin.read_parts(txn_.handle(), mailbox);
  if (!bin) return bin.error();
  for (const auto& part : *bin) *used = std::max(*used, part.sequences.last());
  const auto actor = tables_.actors.actor_of(txn_.handle(), mailbox);
  if (!actor) return actor.error();
  if (*actor) {
    *used = std::max(*used, (*actor)->used);
    if (auto r = add_member(key_under(group.value, replica_key::path, (*actor)->path)); !r) return r;
  }
  mailbox_delta moved;
  for (const auto& one : known.returned) {
    if (one.at <= *used) moved.counts[one.at] = one;
  }
  if (auto r = move_seen_to_records(txn_, tables_, mailbox, moved); !r) return r;
  if (auto r = write_notes(mailbox, moved); !r) return r;
  return write_standing(group, mailbox, *used);
}

result<void> replica_transaction::dissolve() {
  const auto groups = read().indices();
  if (!groups) return groups.error();
  const auto stale = tables_.deliveries.read(txn_.handle());
  if (!stale) return stale.error();
  const auto move_counts = [&](std::string_view key, auto) -> result<bool> {
    const mailbox_id mailbox{id_key::read(as_key(key))};
    if (auto r = keep_receipts(mailbox); !r) return r.error();
    auto counts = read().counts(mailbox, {{0}, sequence_end});
    if (!counts) return counts.error();
    if (counts->empty() && !stale->contains(mailbox)) return true;
    if (auto r = tables_.deliveries.write(txn_, mailbox, {sequence_end, std::move(*counts)}); !r)
      return r.error();
    return true;
  };
  for (const auto& [group, index] : *groups) {
    if (auto r = read().each_member(group, replica_key::listed, {}, move_counts); !r) return r;
  }
  for (const auto table : {tables_.groups, tables_.group_members, tables_.replicas}) {
    if (auto r = check_lmdb(mdb_drop(txn_.handle(), table, 0), "clearing a table"); !r) return r;
  }
  if (auto r = keep_only_topic_records(txn_, tables_); !r) return r;
  if (auto r = dissolve_exchanges(txn_, tables_); !r) return r;
  return dissolve_definitions();
}

// They say which messages of the store's outboxes have arrived. The keys that an exchange has seen stay, too.
result<void> replica_transaction::keep_receipts(mailbox_id mailbox) {
  const auto records = read().records(mailbox);
  if (!records) return records.error();
  const auto ahead = stored_clock_ahead(txn_.handle(), tables_);
  if (!ahead) return ahead.error();
  for (const auto& [key, value] : *records) {
    const auto seen = seen_in_record({mailbox, key, value}, *ahead);
    if (auto r = seen ? tables_.seen.write(txn_, {&*seen, 1}) : result<void>{}; !r) return r;
    auto kept = receipt_in_record(key, value);
    if (!kept) continue;
    if (is_outbox_for_actors(kept->outbox)) {
      const auto other = tables_.receipts.read(txn_.handle(), kept->outbox, kept->from);
      if (!other) return other.error();
      kept = joined(std::move(*kept), *other);
    }
    if (auto r = tables_.receipts.write(txn_, {&*kept, 1}); !r) return r;
  }
  return {};
}

result<void> replica_transaction::dissolve_definitions() {
  auto c = cursor::open(txn_.handle(), tables_.queues);
  if (!c) return c.error();
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    if ((*item)->key.size() != 8) return corrupted("a key in table queues has an invalid size");
    const auto id = id_key::read((*item)->key);
    const auto stored = read_plain_record((*item)->value, seed_of(id));
    if (!stored) return corrupted_by("in table queues: ", stored.error());
    auto queue = decode_queue(*stored);
    if (!queue) return queue.error();
    if (std::exchange(queue->second.group, {}) == group_id{}) continue;
    const auto bytes = encode(queue->first, queue->second);
    const auto room = c->reserve(id_key{id}, record::header_size + bytes.size());
    if (!room) return room.error();
    write_record(*room, {0, bytes}, seed_of(id));
  }
  if (!item) return item.error();
  return {};
}

}  // namespace posthorn
