#include "persist/store/recovery.hpp"

#include "mailbox/queue/encrypted_annotations.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "persist/lmdb/damage_remedy.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/read_ahead.hpp"
#include "persist/store.hpp"
#include "persist/store/restored_streams.hpp"
#include "persist/tables/replica_tables.hpp"

#include <memory>
#include <string>

namespace posthorn {

std::unique_ptr<read_ahead> store::begin_read_ahead() const {
  return std::make_unique<read_ahead>(settings_.directory, settings_.read_ahead_max);
}

result<recovered_store> store::recover() {
  if (auto r = empty_log(); !r) return r.error();
  recovered_store out;
  recovery_remains remains;
  remains.actors_to_read = settings_.actors_read_at_start_max;
  std::unique_ptr<read_ahead> whole_file;
  {
    auto txn = read_transaction::begin(environment_.get());
    if (!txn) return txn.error();
    remains.leaves_queues_unread =
        size_of_table(txn->handle(), tables_.messages) > settings_.read_at_start_max;
    if (!remains.leaves_queues_unread) whole_file = begin_read_ahead();
    if (auto r = read_all(*txn, out, remains); !r) {
      if (r.error().code != errc::corrupted) return r.error();
      const auto directory = settings_.directory.string();
      return corrupted("the store in " + directory + " is damaged and was left as it is: " + r.error().text +
                       "; see what can still be read with `posthorn verify " + directory + "`, then " +
                       damage_remedy(settings_.directory));
    }
  }
  const auto tell_progress = [&] {
    if (settings_.on_progress) settings_.on_progress(remains.progress);
  };
  if (auto r = erase_unfinished(remains.unfinished, tell_progress); !r) return r.error();
  if (auto r = restore_deliveries(std::move(remains.deliveries), out); !r) return r.error();
  for (const auto& part : remains.trimmed_parts) {
    if (auto r = write([&](write_transaction& txn) { return put_mailbox_record(txn, tables_, part); }); !r)
      return r.error();
  }
  if (auto r = add_ownerless(remains); !r) return r.error();
  if (auto r = tidy_partitions(out); !r) return r.error();
  const auto in_transaction = [this](const auto& work) { return write(work); };
  if (auto r = recover_stream_gaps(settings_.directory, environment_.get(), tables_, in_transaction, out); !r)
    return r.error();
  return out;
}

result<void> store::read_all(const read_transaction& txn, recovered_store& out, recovery_remains& remains) {
  if (auto r = erasures_.read(txn); !r) return r;
  const auto& erasures = erasures_.messages();
  if (auto r = recover_definitions(txn, tables_, out); !r) return r;
  if (auto r = recover_last_numbers(txn, tables_, erasures, out); !r) return r;
  if (auto r = recover_seen(txn, tables_, out, remains); !r) return r;
  if (auto r = recover_bin(txn, tables_, out); !r) return r;
  if (auto r = recover_transactions(txn, tables_, erasures, remains); !r) return r;
  if (auto r = recover_messages(txn, tables_, erasures, keys(), settings_.on_progress, out, remains); !r)
    return r;
  auto deliveries =
      tables_.deliveries.read(txn.handle(), [&out](auto id) { return out.may_be_unread_actor(id); });
  if (!deliveries) return deliveries.error();
  for (const auto& [mailbox, its] : *deliveries) {
    if (auto r = check_annotations(its.returned, keys()); !r) return r;
  }
  remains.deliveries = std::move(*deliveries);
  return {};
}

// --- clean-up ---------------------------------------------------------------------------------------------------

// The record that the last stop wrote of a whole mailbox is true until the first delivery, and so it goes before there can
// be one. Messages that had come back are noted one by one, for the case that the node is killed. On a full disk, that is
// left out.
result<void> store::restore_deliveries(past_deliveries_table::content known, recovered_store& out) {
  if (known.empty()) return {};
  const auto rewrite = [&](bool with_counts) {
    return write([&](write_transaction& txn) -> result<void> {
      if (auto r = tables_.deliveries.erase(txn, known); !r) return r;
      for (auto& [mailbox, its] : known) {
        if (with_counts && out.may_be_unread_actor(mailbox)) {
          if (auto r = tables_.deliveries.note(txn, mailbox, its.returned); !r) return r;
        }
        const auto owner = out.mailboxes.find(mailbox);
        if (owner == out.mailboxes.end()) continue;
        if (owner->second.is_unread) {
          if (!with_counts) continue;
          // All stays true until it is read, however the node ends before that.
          auto kept = its.interrupted ? tables_.deliveries.note(txn, mailbox, its.returned)
                                      : tables_.deliveries.write(txn, mailbox, its);
          if (!kept) return kept;
          continue;
        }
        // A group that has adopted the mailbox has its counts, too.
        const auto standing = replica_tables{txn.handle(), tables_}.standing(mailbox);
        if (!standing) return standing.error();
        if (standing->group != group_id{}) its.returned.clear();
        // Some messages did not survive the restart.
        std::vector<past_deliveries::returned_message> left;
        for (const auto& m : its.returned) {
          const auto stored = find(txn.handle(), tables_.messages, message_key{mailbox, m.at});
          if (!stored) return stored.error();
          if (*stored && !erasures_.covers(mailbox, m.at)) left.push_back(m);
        }
        its.returned = std::move(left);
        if (!with_counts) continue;
        if (auto r = tables_.deliveries.note(txn, mailbox, its.returned); !r) return r;
      }
      return {};
    });
  };
  auto written = rewrite(true);
  if (!written && written.error().code == errc::overloaded) written = rewrite(false);
  if (!written) return written;
  for (auto& [mailbox, its] : known) {
    const auto found = out.mailboxes.find(mailbox);
    if (found == out.mailboxes.end()) continue;
    // `read_on` writes those of an unread mailbox back before it decrypts them.
    if (auto r = found->second.is_unread ? result<void>{} : decrypt_annotations(its.returned, keys()); !r)
      return r;
    found->second.deliveries = std::make_shared<past_deliveries>(std::move(its));
  }
  return {};
}

// Mailboxes and exchanges that belong to nobody are erased while the node runs.
result<void> store::add_ownerless(const recovery_remains& remains) {
  if (remains.ownerless.empty() && remains.deleted_exchanges.empty()) return {};
  return write([&](write_transaction& txn) -> result<void> {
    for (const auto exchange : remains.deleted_exchanges) erasures_.add_exchange(exchange);
    for (const auto mailbox : remains.ownerless) {
      if (auto r = erasures_.add_mailbox(txn, mailbox); !r) return r;
    }
    return {};
  });
}

}  // namespace posthorn
