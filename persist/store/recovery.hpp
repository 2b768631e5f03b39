// The parts of store::recover. Each reads one kind of thing, checks every record of it, and adds it to a recovered_store.
//
// Errors   `corrupted`: a record is damaged. The text says which.
#pragma once

#include "base/key_ring.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/store/recovered_store.hpp"
#include "persist/tables/actor_records.hpp"
#include "persist/tables/past_deliveries_table.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/store_tables.hpp"

#include <functional>
#include <utility>
#include <vector>

namespace posthorn {

// These were read, and are cleared away or written anew before the node starts.
struct recovery_remains {
  // Messages that do not survive a restart, and messages whose parts were never finished.
  std::vector<std::pair<mailbox_id, sequence>> unfinished;
  std::vector<mailbox_id> ownerless;          // mailboxes with messages whose queue is gone
  std::vector<mailbox_id> deleted_exchanges;  // they left something in the table `seen`
  past_deliveries_table::content deliveries;
  std::vector<mailbox_record> trimmed_parts;  // see `recover_transactions`
  recovery_progress progress;
  bool leaves_queues_unread = false;  // decided before anything is read
  std::size_t actors_to_read = SIZE_MAX;
};

// Exchanges, queues, bindings, and the records of users and virtual hosts. Each queue, and each exchange that has a state,
// gets a mailbox without messages.
result<void> recover_definitions(const read_transaction& txn, const store_tables& tables,
                                 recovered_store& out);

// The last ids and numbers that were ever given out, as far as the definitions do not tell them.
result<void> recover_last_numbers(const read_transaction& txn, const store_tables& tables,
                                  const erasure_map& erasures, recovered_store& out);

// The messages that exchanges have seen, because nothing passes them twice.
result<void> recover_seen(const read_transaction& txn, const store_tables& tables, recovered_store& out,
                          recovery_remains& remains);

// The entries of the bin, without their counts.
result<void> recover_bin(const read_transaction& txn, const store_tables& tables, recovered_store& out);

// Removes the messages that are gone from the prepared transactions of the node's own journal, because new messages
// may get their sequences.
result<void> recover_transactions(const read_transaction& txn, const store_tables& tables,
                                  const erasure_map& erasures, recovery_remains& remains);

// Messages, mailbox by mailbox, after all of the above. `on_progress` may be empty.
result<void> recover_messages(const read_transaction& txn, const store_tables& tables,
                              const erasure_map& erasures, const key_ring& keys,
                              const std::function<void(const recovery_progress&)>& on_progress,
                              recovered_store& out, recovery_remains& remains);

}  // namespace posthorn
