#include "persist/segments/topic_mailboxes.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/counted_publishes.hpp"
#include "mailbox/routing/queue_arguments.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tables/replica_tables.hpp"

namespace posthorn {

namespace {

result<void> put_topic_records(write_transaction& txn, const store_tables& tables, mailbox_id mailbox,
                               const std::map<std::string, std::string>& records) {
  for (const auto& [key, value] : records) {
    if (is_record_of_raft_group(key, value)) continue;
    if (auto r = put_mailbox_record(txn, tables, {mailbox, key, value}); !r) return r;
  }
  return {};
}

}  // namespace

bool is_topic_mailbox(const queue_definition& queue) {
  return stream_role_of(queue.arguments) != stream_role::plain;
}

result<std::optional<queue_definition>> stored_queue(MDB_txn* txn, const store_tables& tables,
                                                     mailbox_id mailbox) {
  const auto found = find(txn, tables.queues, id_key{mailbox.value});
  if (!found) return found.error();
  if (!*found) return std::optional<queue_definition>{};
  const auto stored = read_plain_record(**found, seed_of(mailbox.value));
  if (!stored) return corrupted_by("in table queues: ", stored.error());
  const auto queue = decode_queue(*stored);
  if (!queue) return queue.error();
  return std::optional{queue->second};
}

bool is_record_of_raft_group(std::string_view key, std::string_view value) {
  return key.starts_with(counted_publishes::key_prefix) || key == fill_record_key ||
         receipt_in_record(key, value).has_value();
}

result<void> erase_topic_state(write_transaction& txn, const store_tables& tables, segment_writer& segments,
                               mailbox_id mailbox) {
  if (auto r = segments.drop_all(txn, mailbox); !r) return r;
  return erase_keys_with(txn, tables.replica_notes, key_under(mailbox.value, replica_key::record));
}

result<void> copy_topic_state(write_transaction& txn, const store_tables& tables, segment_writer& segments,
                              mailbox_id from, mailbox_id to) {
  const auto records = replica_tables{txn.handle(), tables}.records(from);
  if (!records) return records.error();
  if (auto r = put_topic_records(txn, tables, to, *records); !r) return r;
  return segments.link_all(txn, from, to);
}

result<void> keep_only_topic_records(write_transaction& txn, const store_tables& tables) {
  const auto mailboxes = mailboxes_in(txn.handle(), tables.replica_notes);
  if (!mailboxes) return mailboxes.error();
  for (const auto mailbox : *mailboxes) {
    if (mailbox == receipts_of({})) continue;
    const auto queue = stored_queue(txn.handle(), tables, mailbox);
    if (!queue) return queue.error();
    const auto kept = *queue && is_topic_mailbox(**queue)
                          ? replica_tables{txn.handle(), tables}.records(mailbox)
                          : std::map<std::string, std::string>{};
    if (!kept) return kept.error();
    if (auto r = erase_keys_with(txn, tables.replica_notes, as_text(id_key{mailbox.value})); !r) return r;
    if (auto r = put_topic_records(txn, tables, mailbox, *kept); !r) return r;
  }
  return {};
}

}  // namespace posthorn
