// The table `receipts` records which messages this node last accepted from each outbox of another node.
// docs/internals/store.md describes its records.
//
// Threads   all functions except `read` run on the committer, like all writes.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/tables/actor_records.hpp"

#include <span>

namespace posthorn {

class receipt_table {
public:
  result<void> open(const write_transaction& txn);
  // Each receipt replaces the previous one.
  result<void> write(write_transaction& txn, std::span<const receipt> receipts) const;
  // Erases the receipts of all nodes' outboxes for this mailbox.
  result<void> erase(write_transaction& txn, mailbox_id outbox) const;
  // The receipt's number is 0 if nothing was accepted yet.
  [[nodiscard]] result<receipt> read(MDB_txn* txn, mailbox_id outbox, node_number from) const;

private:
  table_id table_ = 0;
};

// Decodes one record, or returns what is wrong with it.
[[nodiscard]] result<receipt> read_receipt_record(const cursor::item& item);

// The successors of a split group each have a receipt for the same outbox. An outbox never reuses a sequence,
// so all that any of them lists has arrived.
[[nodiscard]] receipt joined(receipt one, const receipt& other);

// A Raft group stores a receipt in the same encoding, as a record of the receiving mailbox.
[[nodiscard]] std::string receipt_key(mailbox_id outbox, node_number from);
[[nodiscard]] std::string receipt_value(const receipt& one);
[[nodiscard]] result<receipt> receipt_in(mailbox_id outbox, node_number from,
                                         std::span<const std::byte> value);

}  // namespace posthorn
