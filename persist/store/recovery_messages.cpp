// How a start reads the messages of all mailboxes.
#include "persist/store/recovery.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/replica_tables.hpp"
#include "persist/tables/shared_bodies.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace posthorn {

namespace {

// Each mailbox is read by itself, so that nothing that is found in one depends on another.
class message_reader {
public:
  message_reader(const read_transaction& txn, const store_tables& tables, const erasure_map& erasures,
                 const key_ring& keys, const std::function<void(const recovery_progress&)>& on_progress,
                 recovered_store& out, recovery_remains& remains)
      : txn_{txn},
        tables_{tables},
        erasures_{erasures},
        keys_{keys},
        on_progress_{on_progress},
        out_{out},
        remains_{remains},
        progress_{remains.progress} {}

  result<void> run() {
    MDB_stat stat{};
    if (auto r = check_lmdb(mdb_stat(txn_.handle(), tables_.messages, &stat), "counting messages"); !r)
      return r;
    progress_.total = stat.ms_entries;
    if (remains_.leaves_queues_unread) {
      if (auto r = mark_unread(); !r) return r;
    }
    auto c = cursor::open(txn_.handle(), tables_.messages);
    if (!c) return c.error();
    auto actors = tables_.actors.mailboxes(txn_.handle());
    if (!actors) return actors.error();
    auto item = c->first();
    while (item && *item) {
      if ((*item)->key.size() < sizeof(std::uint64_t)) return odd_key();
      const auto mailbox = message_key::mailbox_of((*item)->key);
      if (const auto next = first_to_read(mailbox); next != mailbox) {
        item = c->seek(message_key{next, {0}});
        continue;
      }
      out_.count_in(mailbox);
      const auto is_unread = is_unread_actor(*actors, mailbox);
      if (!is_unread) return is_unread.error();
      if (*is_unread) {
        item = pass_actor(*c, (*item)->key, mailbox);
        continue;
      }
      const auto standing = replica_tables{txn_.handle(), tables_}.standing(mailbox);
      if (!standing) return standing.error();
      if (standing->group != group_id{}) {
        // The leader of its group reads it.
        ++replica_count_;
        item = c->seek(part_key{mailbox, {UINT64_MAX}, UINT32_MAX});
        continue;
      }
      const auto found = find_mailbox(mailbox);
      if (!found) return found.error();
      if (*found != nullptr || !bin_of(mailbox).empty()) {
        item = read_mailbox(*c, item, mailbox, *found);
        continue;
      }
      // Its queue is gone. The rest of it needs no look.
      if (!covers(erasures_, mailbox, {0})) remains_.ownerless.push_back(mailbox);
      item = c->seek(message_key{{mailbox.value + 1}, {0}});
    }
    if (!item) return item.error();
    return forget_idle_actors();
  }

private:
  using found_item = result<std::optional<cursor::item>>;
  // A disk that gives its pages one by one takes seconds for as many records.
  static constexpr std::uint64_t told_every = 1024;

  static error odd_key() { return corrupted("a message's key has an invalid size"); }

  void count_records(std::uint64_t count) {
    // A large message of an old store stands in one record, and not in parts.
    progress_.read = std::min(progress_.read + count, progress_.total);
    if (progress_.read < next_told_) return;
    next_told_ = progress_.read + told_every;
    if (on_progress_) on_progress_(progress_);
  }

  // Replicas are read by their leaders. The start has to count the entries of the bin, and to know which actors have messages.
  result<void> mark_unread() {
    for (const auto& [name, vhost] : out_.vhosts) {
      for (const auto& queue : vhost.queues) {
        if (queue.group != group_id{} || !bin_of(queue.id).empty()) continue;
        const auto standing = replica_tables{txn_.handle(), tables_}.standing(queue.id);
        if (!standing) return standing.error();
        const auto actor = tables_.actors.actor_of(txn_.handle(), queue.id);
        if (!actor) return actor.error();
        out_.mailboxes[queue.id].is_unread = standing->group == group_id{} && !*actor;
      }
    }
    return {};
  }

  // Unread mailboxes whose ids are in a row are passed without a look at the disk. Shared messages are read with their references.
  [[nodiscard]] mailbox_id first_to_read(mailbox_id from) const {
    if (holds_shared(from)) return {from.value + 1};
    auto known = out_.mailboxes.find(from);
    for (; known != out_.mailboxes.end() && known->first == from && known->second.is_unread; ++known)
      ++from.value;
    return from;
  }

  // `actors` follows the mailboxes in their order. Most steps then need no search, which would take most of a start's time.
  result<bool> is_unread_actor(cursor& actors, mailbox_id mailbox) {
    if (out_.actors.size() + replica_count_ < remains_.actors_to_read ||
        source_of(mailbox) == id_source::outbox || out_.mailboxes.contains(mailbox) ||
        !bin_of(mailbox).empty())
      return false;
    const auto is_at = [mailbox](const found_item& one) {
      return one && *one && (*one)->key.size() == sizeof mailbox &&
             id_key::read((*one)->key) == mailbox.value;
    };
    auto found =
        std::exchange(is_at_actor_, false) ? actors.next() : found_item{std::optional<cursor::item>{}};
    if (found && !is_at(found)) found = actors.seek(id_key{mailbox.value});
    if (!found) return found.error();
    return is_at_actor_ = is_at(found);
  }

  // Notes the first and the last sequence of an actor's messages, and returns the first record of the next mailbox.
  found_item pass_actor(cursor& c, std::span<const std::byte> key, mailbox_id mailbox) {
    if (key.size() < message_key::size) return odd_key();
    if (out_.first_unread_actor == mailbox_id{}) out_.first_unread_actor = mailbox;
    note_actor_message(message_key::sequence_of(key));
    count_records(1);
    auto item = c.next();
    if (!item || !*item || (*item)->key.size() < message_key::size ||
        message_key::mailbox_of((*item)->key) != mailbox)
      return item;
    const auto last = replica_tables{txn_.handle(), tables_}.last_message(mailbox);
    if (!last) return last.error();
    note_actor_message(*last);
    return c.seek(part_key{mailbox, {UINT64_MAX}, UINT32_MAX});
  }

  void note_actor_message(sequence at) {
    auto& all = out_.actor_messages;
    all = {std::min(all.first, at), std::max(all.last, at)};
  }

  // The mailbox of a queue, an exchange or an actor; null: the messages belong to nobody.
  result<recovered_mailbox*> find_mailbox(mailbox_id mailbox) {
    if (source_of(mailbox) == id_source::outbox) return &out_.mailboxes[mailbox];
    auto actor = tables_.actors.actor_of(txn_.handle(), mailbox);
    if (!actor) return actor.error();
    auto found = out_.mailboxes.find(mailbox);
    if (!*actor) return found == out_.mailboxes.end() ? nullptr : &found->second;
    if (found == out_.mailboxes.end()) {
      found = out_.mailboxes.try_emplace(mailbox).first;
      for (auto range = erasures_.lower_bound({mailbox, {}});
           range != erasures_.end() && range->first.first == mailbox; ++range) {
        found->second.used = std::max(found->second.used, range->second);
      }
    }
    found->second.used = std::max(found->second.used, (*actor)->used);
    out_.actors.try_emplace(mailbox, std::move((*actor)->path));
    return &found->second;
  }

  [[nodiscard]] std::span<trash_entry> bin_of(mailbox_id mailbox) const {
    auto& all = out_.bin;
    return {
        std::partition_point(all.begin(), all.end(), [&](const auto& e) { return e.mailbox < mailbox; }),
        std::partition_point(all.begin(), all.end(), [&](const auto& e) { return e.mailbox <= mailbox; })};
  }

  static void count_in_bin(std::span<trash_entry> bin, sequence at, const envelope& message) {
    const auto found =
        std::find_if(bin.begin(), bin.end(), [at](const auto& e) { return e.sequences.contains(at); });
    if (found == bin.end()) return;
    ++found->count;
    found->size += sizes_of(message).body;
  }

  // Begins with the mailbox's first record, at which the cursor stands, and gives the first one of the next mailbox.
  // `into` is null for a deleted queue that lies in the bin.
  found_item read_mailbox(cursor& c, found_item item, mailbox_id mailbox, recovered_mailbox* into) {
    const auto bin = bin_of(mailbox);
    const auto exchange = out_.stateful_exchanges.find(mailbox);
    auto* const waiting = exchange == out_.stateful_exchanges.end() ? nullptr : &exchange->second.waiting;
    for (; item && *item; item = c.next()) {
      const auto key = (*item)->key;
      if (key.size() != message_key::size && key.size() != part_key::size) return odd_key();
      if (message_key::mailbox_of(key) != mailbox) break;
      count_records(1);
      const auto at = message_key::sequence_of(key);
      if (key.size() == part_key::size) {
        // Its message was never finished, or is being erased.
        const std::pair message{mailbox, at};
        auto& unfinished = remains_.unfinished;
        if (!covers(erasures_, mailbox, at) && (unfinished.empty() || unfinished.back() != message))
          unfinished.push_back(message);
        continue;
      }
      const auto r = read_decrypted_message(c, **item, keys_);
      if (!r) {
        return corrupted_by(
            "message " + std::to_string(at.value) + " of mailbox " + std::to_string(mailbox.value) + ": ",
            r.error());
      }
      count_records(part_count(*r->message));
      if (covers(erasures_, mailbox, at)) continue;
      if (r->transient) {
        remains_.unfinished.emplace_back(mailbox, at);
        continue;
      }
      if (into == nullptr || into->binned.contains(at)) {
        count_in_bin(bin, at, *r->message);
        continue;
      }
      into->count_message(at, *r->message, r->expires_at);
      if (waiting != nullptr) waiting->push_back({r->expires_at, at});
      ++out_.message_count;
    }
    return item;
  }

  // An actor without any message left sleeps in the store like all others, until somebody asks for it.
  result<void> forget_idle_actors() {
    for (auto actor = out_.actors.begin(); actor != out_.actors.end();) {
      const auto found = out_.mailboxes.find(actor->first);
      if (found->second.count != 0) {
        note_actor_message(found->second.first);
        note_actor_message(found->second.last);
        ++actor;
        continue;
      }
      const auto queue = find(txn_.handle(), tables_.queues, id_key{actor->first.value});
      if (!queue) return queue.error();
      if (!*queue) out_.mailboxes.erase(found);
      actor = out_.actors.erase(actor);
    }
    return {};
  }

  const read_transaction& txn_;
  const store_tables& tables_;
  const erasure_map& erasures_;
  const key_ring& keys_;
  const std::function<void(const recovery_progress&)>& on_progress_;
  recovered_store& out_;
  recovery_remains& remains_;
  recovery_progress& progress_;
  std::uint64_t next_told_ = told_every;
  std::size_t replica_count_ = 0;
  bool is_at_actor_ = false;
};

}  // namespace

result<void> recover_messages(const read_transaction& txn, const store_tables& tables,
                              const erasure_map& erasures, const key_ring& keys,
                              const std::function<void(const recovery_progress&)>& on_progress,
                              recovered_store& out, recovery_remains& remains) {
  return message_reader{txn, tables, erasures, keys, on_progress, out, remains}.run();
}

}  // namespace posthorn
