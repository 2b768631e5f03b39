// The table `receipts` says which messages this node has last taken from each outbox of another node. docs/store.md has its
// records.
//
// Threads   all but `read` belong to the committer, as all writing does.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/tables/actor_records.hpp"

#include <span>

namespace posthorn {

class receipt_table {
public:
  result<void> open(const write_transaction& txn);
  // Each replaces the one before.
  result<void> write(write_transaction& txn, std::span<const receipt> receipts) const;
  // Erases those of all nodes' outboxes for this mailbox.
  result<void> erase(write_transaction& txn, mailbox_id outbox) const;
  // Its number is 0 if nothing was taken yet.
  [[nodiscard]] result<receipt> read(MDB_txn* txn, mailbox_id outbox, node_number from) const;

private:
  table_id table_ = 0;
};

// Reads one record, or says what is wrong with it.
[[nodiscard]] result<receipt> read_receipt_record(const cursor::item& item);

// A journal group keeps the same octets as a record of the receiving mailbox.
[[nodiscard]] std::string receipt_key(mailbox_id outbox, node_number from);
[[nodiscard]] std::string receipt_value(const receipt& one);
[[nodiscard]] result<receipt> receipt_in(mailbox_id outbox, node_number from,
                                         std::span<const std::byte> value);

}  // namespace posthorn
