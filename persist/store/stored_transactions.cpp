#include "persist/store/stored_transactions.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/queue/sequence_set.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/segments/segment_reader.hpp"
#include "persist/store.hpp"
#include "persist/store/recovery.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/replica_tables.hpp"

#include <utility>
#include <variant>

namespace posthorn {

namespace {

// Returns the persistent messages among `which` that the store has.
result<std::vector<sequence_range>> surviving_messages(cursor& messages, const erasure_map& erasures,
                                                       mailbox_id mailbox,
                                                       const std::vector<sequence_range>& which) {
  sequence_set out;
  for (const auto& range : which) {
    auto item = messages.seek(message_key{mailbox, range.first});
    while (item && *item && (*item)->key.size() >= message_key::size) {
      const auto key = (*item)->key;
      const auto at = message_key::sequence_of(key);
      if (message_key::mailbox_of(key) != mailbox || range.last < at) break;
      if (key.size() == message_key::size && !covers(erasures, mailbox, at)) {
        // The reader of the queue reports a damaged message.
        const auto message = read_message(messages, **item);
        if (!message || !message->transient) out.add({at, at});
      }
      item = messages.seek(message_key{mailbox, {at.value + 1}});
    }
    if (!item) return item.error();
  }
  return out.ranges();
}

result<void> trim_prepared_part(cursor& messages, const erasure_map& erasures, part_record& part) {
  for (auto& queue : part.queues) {
    for (auto& answer : queue.answers) {
      auto left = surviving_messages(messages, erasures, queue.queue, answer.which);
      if (!left) return left.error();
      answer.which = std::move(*left);
    }
    std::erase_if(queue.answers, [](const held_answer& one) { return one.which.empty(); });
  }
  std::erase_if(part.queues, [](const queue_answers& one) { return one.answers.empty(); });
  return {};
}

}  // namespace

result<std::vector<transaction_record>> read_transaction_records(const store& from, group_id group) {
  const auto stored = read_mailbox_records(from, receipts_of(group));
  if (!stored) return stored.error();
  std::vector<transaction_record> out;
  for (const auto& [key, value] : *stored) {
    if (!is_transaction_key(key)) continue;
    auto one = read_transaction_record(key, value);
    if (!one) return one.error();
    if (auto* part = std::get_if<part_record>(&*one)) {
      if (auto r = decrypt_annotations(*part, from.keys()); !r) return r.error();
    }
    out.push_back(std::move(*one));
  }
  return out;
}

result<void> recover_transactions(const read_transaction& txn, const store_tables& tables,
                                  const erasure_map& erasures, recovery_remains& remains) {
  const auto stored = replica_tables{txn.handle(), tables}.records(receipts_of({}));
  if (!stored) return stored.error();
  auto messages = cursor::open(txn.handle(), tables.messages);
  if (!messages) return messages.error();
  for (const auto& [key, value] : *stored) {
    if (!is_transaction_key(key)) continue;
    auto one = read_transaction_record(key, value);
    if (!one) return one.error();
    auto* const part = std::get_if<part_record>(&*one);
    if (part == nullptr) continue;
    if (auto r = trim_prepared_part(*messages, erasures, *part); !r) return r;
    if (auto trimmed = value_of(std::move(*one)); trimmed != value)
      remains.trimmed_parts.push_back({receipts_of({}), key, std::move(trimmed)});
  }
  return {};
}

}  // namespace posthorn
