// The ids of a cluster's mailboxes name their homes. A store that founds another cluster gives them ids of its own first.
#include "persist/lmdb/record.hpp"
#include "persist/replicas/replica_writer.hpp"
#include "persist/replicas/restored_transactions.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/store.hpp"
#include "persist/store/restored_streams.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tables/stream_spans.hpp"

#include <set>

namespace posthorn {

namespace {

// While the messages of a mailbox lie under two ids, `meta` has both under this key.
constexpr std::string_view half_moved_key = "moving";
// A transaction moves about so many octets, and frees their pages for the next but one.
constexpr std::size_t moved_at_once_max = std::size_t{8} << 20;

struct id_change {
  mailbox_id from{}, to{};
};

result<void> put_sealed(write_transaction& txn, table_id table, std::span<const std::byte> key,
                        const record& content, std::uint64_t seed) {
  const auto room = txn.reserve(table, key, record::header_size + content.bytes.size());
  if (!room) return room.error();
  write_record(*room, content, seed);
  return {};
}

class renumberer {
public:
  renumberer(const store_tables& tables, segment_writer& segments, mailbox_id last)
      : tables_{tables}, segments_{segments}, last_{last} {}

  // Gives the change that was cut off, if there is one.
  result<std::optional<id_change>> find_half_moved(MDB_txn* txn) {
    const auto found = find(txn, tables_.meta, as_key(half_moved_key));
    if (!found) return found.error();
    if (!*found) return under_way_;
    const auto both = read_plain_record(**found, 0);
    if (!both || both->size() != 16) return corrupted("in table meta: the ids of a mailbox are damaged");
    return under_way_ = id_change{{id_key::read(*both)}, {id_key::read(both->subspan(8))}};
  }

  result<void> take_stock(MDB_txn* txn) {
    MDB_stat stat{};
    if (auto r = check_lmdb(mdb_stat(txn, tables_.messages, &stat), "counting messages"); !r) return r;
    progress.total = stat.ms_entries;
    if (auto r = each_definition(txn, tables_.queues, true); !r) return r;
    if (auto r = each_definition(txn, tables_.exchanges, false); !r) return r;
    const auto bin = tables_.bin.read(txn);
    if (!bin) return bin.error();
    for (const auto& entry : *bin) ids_.insert(entry.mailbox);
    auto seen = tables_.seen.read(txn);
    if (!seen) return seen.error();
    seen_ = std::move(*seen);
    auto deliveries = tables_.deliveries.read(txn);
    if (!deliveries) return deliveries.error();
    deliveries_ = std::move(*deliveries);
    return {};
  }

  // False: nothing is left to do. Unless it `begins_more`, it only ends the change that is under way.
  result<bool> go_on(write_transaction& txn, bool begins_more) {
    for (moved_ = 0; moved_ < moved_at_once_max; under_way_.reset()) {
      if (!under_way_) {
        const auto next = begins_more ? next_foreign(txn.handle()) : result<mailbox_id>{mailbox_id{}};
        if (!next) return next.error();
        if (next->value <= mailbox_count_max) return false;
        under_way_ = id_change{*next, {++last_.value}};
      }
      const auto is_moved = move_messages(txn, *under_way_);
      if (!is_moved) return is_moved;
      if (auto r = *is_moved ? rename(txn, *under_way_) : note_half_moved(txn, *under_way_); !r)
        return r.error();
      if (!*is_moved) break;
    }
    return true;
  }

  recovery_progress progress;

private:
  result<void> each_definition(MDB_txn* txn, table_id table, bool is_of_queues) {
    auto c = cursor::open(txn, table);
    if (!c) return c.error();
    auto item = c->first();
    for (; item && *item; item = c->next()) {
      if (is_of_queues) {
        ids_.insert({id_key::read((*item)->key)});
        continue;
      }
      const auto stored = read_plain_record((*item)->value, seed_of(0));
      if (!stored) return stored.error();
      auto exchange = decode_exchange(*stored);
      if (!exchange) return exchange.error();
      const auto id = exchange->second.id;
      ids_.insert(id);
      exchanges_.emplace(id, std::move(*exchange));
    }
    if (!item) return item.error();
    return {};
  }

  result<mailbox_id> next_foreign(MDB_txn* txn) {
    if (!ids_.empty() && ids_.rbegin()->value > mailbox_count_max)
      return ids_.extract(std::prev(ids_.end())).value();
    return tables_.actors.last_mailbox(txn);
  }

  // False: some are left. A reference to a shared message stays as it is, and so does that one's count.
  result<bool> move_messages(write_transaction& txn, id_change ids) {
    if (auto r = erase_stream_spans(txn, tables_.stream_spans, ids.from, {{0}, sequence_end}); !r)
      return r.error();
    auto c = cursor::open(txn.handle(), tables_.messages);
    if (!c) return c.error();
    std::vector<std::byte> value;
    for (;;) {
      const auto item = c->seek(id_key{ids.from.value});
      if (!item) return item.error();
      if (!*item || message_key::mailbox_of((*item)->key) != ids.from) return true;
      const auto at = message_key::sequence_of((*item)->key);
      const auto part = (*item)->key.size() == part_key::size
                            ? big_endian::load<std::uint32_t>((*item)->key.data() + message_key::size)
                            : 0;
      if (part == 0 && moved_ >= moved_at_once_max) return false;
      value.assign((*item)->value.begin(), (*item)->value.end());
      moved_ += value.size();
      ++progress.read;
      const auto content = read_record(value, seed_of(ids.from, at, part));
      if (!content) {
        return corrupted_by(
            "message " + std::to_string(at.value) + " of mailbox " + std::to_string(ids.from.value) + ": ",
            content.error());
      }
      if (auto r = c->erase(); !r) return r.error();
      const part_key key{ids.to, at, part};
      const auto octets =
          std::span<const std::byte>{key}.first(part == 0 ? message_key::size : part_key::size);
      if (auto r = put_sealed(txn, tables_.messages, octets, *content, seed_of(ids.to, at, part)); !r)
        return r.error();
    }
  }

  result<void> note_half_moved(write_transaction& txn, id_change ids) const {
    std::string both;
    big_endian::append(both, ids.from.value);
    big_endian::append(both, ids.to.value);
    return put_sealed(txn, tables_.meta, as_key(half_moved_key), {0, as_key(both)}, 0);
  }

  result<void> rename(write_transaction& txn, id_change ids) {
    constexpr std::size_t size_beside_messages = 256;
    moved_ += size_beside_messages;
    for (const auto step :
         {&renumberer::rename_queue, &renumberer::rename_exchange, &renumberer::rename_actor,
          &renumberer::rename_notes, &renumberer::rename_gap, &renumberer::rename_partition}) {
      if (auto r = (this->*step)(txn, ids); !r) return r;
    }
    return txn.erase(tables_.meta, as_key(half_moved_key));
  }

  result<void> rename_queue(write_transaction& txn, id_change ids) {
    const auto found = find(txn.handle(), tables_.queues, id_key{ids.from.value});
    if (!found) return found.error();
    if (!*found) return {};
    const std::vector<std::byte> value{(*found)->begin(), (*found)->end()};
    const auto content = read_record(value, seed_of(ids.from.value));
    if (!content) return content.error();
    if (auto r = txn.erase(tables_.queues, id_key{ids.from.value}); !r) return r;
    if (auto r = renumber_in_transactions(txn, tables_, ids.from, ids.to); !r) return r;
    return put_sealed(txn, tables_.queues, id_key{ids.to.value}, *content, seed_of(ids.to.value));
  }

  result<void> rename_exchange(write_transaction& txn, id_change ids) {
    const auto found = exchanges_.find(ids.from);
    if (found == exchanges_.end()) return {};
    auto& [vhost, exchange] = found->second;
    exchange.id = ids.to;
    std::vector<seen_write> seen;
    for (const auto& one : seen_[ids.from]) seen.push_back({ids.to, one});
    if (auto r = tables_.seen.erase(txn, ids.from, SIZE_MAX); !r) return r.error();
    if (auto r = tables_.seen.write(txn, seen); !r) return r;
    return put_sealed(txn, tables_.exchanges, as_key(name_key(vhost, exchange.name)),
                      {0, encode(vhost, exchange)}, seed_of(0));
  }

  result<void> rename_actor(write_transaction& txn, id_change ids) {
    auto actor = tables_.actors.actor_of(txn.handle(), ids.from);
    if (!actor) return actor.error();
    if (!*actor) return {};
    moved_ += (*actor)->state.size();
    (*actor)->mailbox = ids.to;
    atomic_writes anew;
    anew.states.push_back({std::move(**actor)});
    return tables_.actors.overwrite(txn, anew);
  }

  result<void> rename_gap(write_transaction& txn, id_change ids) {
    const auto end = read_stream_gap(txn.handle(), tables_, ids.from);
    if (!end) return end.error();
    if (*end == sequence{}) return {};
    if (auto r = write_stream_gap(txn, tables_, ids.from, {}); !r) return r;
    return write_stream_gap(txn, tables_, ids.to, *end);
  }

  // Until the transaction commits, the files have both names.
  result<void> rename_partition(write_transaction& txn, id_change ids) {
    if (auto r = copy_topic_state(txn, tables_, segments_, ids.from, ids.to); !r) return r;
    return erase_topic_state(txn, tables_, segments_, ids.from);
  }

  result<void> rename_notes(write_transaction& txn, id_change ids) {
    auto parts = tables_.bin.read_parts(txn.handle(), ids.from);
    if (!parts) return parts.error();
    if (auto r = tables_.bin.erase(txn, ids.from); !r) return r;
    for (auto& part : *parts) {
      part.mailbox = ids.to;
      if (auto r = tables_.bin.write(txn, part); !r) return r;
    }
    // The next start clears away the counts under the old id.
    const auto known = deliveries_.find(ids.from);
    if (known == deliveries_.end()) return {};
    return tables_.deliveries.note(txn, ids.to, known->second.returned);
  }

  const store_tables& tables_;
  segment_writer& segments_;
  mailbox_id last_;
  std::optional<id_change> under_way_;
  std::size_t moved_ = 0;     // octets, in this transaction
  std::set<mailbox_id> ids_;  // of all but actors, which may be millions
  std::map<mailbox_id, std::pair<std::string, exchange_definition>> exchanges_;
  std::map<mailbox_id, std::vector<seen_messages::change>> seen_;
  past_deliveries_table::content deliveries_;
};

}  // namespace

result<void> replica_writer::renumber(std::optional<mailbox_id> last_own) {
  if (auto r = store_.empty_log(); !r) return r;
  renumberer work{store_.tables_, *store_.segments_, last_own.value_or(mailbox_id{})};
  {
    const auto txn = read_transaction::begin(store_.environment_.get());
    if (!txn) return txn.error();
    const auto cut_off = work.find_half_moved(txn->handle());
    if (!cut_off) return cut_off.error();
    if (!*cut_off && !last_own) return {};
    if (auto r = work.take_stock(txn->handle()); !r) return r;
  }
  for (bool has_more = true; has_more;) {
    auto written = store_.write([&](write_transaction& txn) -> result<void> {
      const auto went_on = work.go_on(txn, last_own.has_value());
      if (!went_on) return went_on.error();
      has_more = *went_on;
      if (has_more || !last_own) return {};
      // The id of a removed actor may be one of the former cluster's, too.
      return forget_removed_actors(txn, store_.tables_.meta);
    });
    if (!written) return written;
    // Whoever waits for the start hears that it gets on.
    if (has_more && store_.settings_.on_progress) store_.settings_.on_progress(work.progress);
  }
  return {};
}

}  // namespace posthorn
