// A restored store has one journal, so no coordinator is left to ask. Its transactions are resolved from the records
// of all former journals: a prepared part is committed if its decision is there, and aborted otherwise. The first
// start applies the committed parts, and delivers their messages from the outboxes.
//
// Threads   as the transactions of LMDB.
#pragma once

#include "persist/tables/actor_records.hpp"
#include "persist/tables/store_tables.hpp"

#include <span>
#include <vector>

namespace posthorn {

[[nodiscard]] bool is_transaction_record(const mailbox_record& record) noexcept;
// Returns one record of the node's own journal for each committed transaction that has parts left.
[[nodiscard]] result<std::vector<mailbox_record>> committed_parts(std::span<const mailbox_record> all);

// Replaces all records of transactions by their committed parts. It writes nothing if that changes nothing.
result<void> resolve_restored_transactions(write_transaction& txn, const store_tables& tables);
// Makes the committed parts follow a queue that gets another id.
result<void> renumber_in_transactions(write_transaction& txn, const store_tables& tables, mailbox_id from,
                                      mailbox_id to);

}  // namespace posthorn
