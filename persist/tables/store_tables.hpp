// The tables of a store, and the version of their format. docs/internals/store.md describes both.
//
// Threads   the handles are fixed after `open`; a transaction belongs to its thread.
#pragma once

#include "base/result.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/tables/access_table.hpp"
#include "persist/tables/actor_tables.hpp"
#include "persist/tables/kept_clock.hpp"
#include "persist/tables/past_deliveries_table.hpp"
#include "persist/tables/receipt_table.hpp"
#include "persist/tables/seen_table.hpp"
#include "persist/tables/trash_table.hpp"
#include "persist/tables/tree_events.hpp"

#include <cstdint>
#include <optional>

namespace posthorn {

// The version that this code writes. A store of a newer one is refused and left untouched. One of an older version is
// raised to this one when it is opened.
inline constexpr std::uint32_t store_version = 26;

struct store_tables {
  table_id meta = 0, exchanges = 0, queues = 0, bindings = 0, messages = 0;
  table_id groups = 0, group_members = 0, replicas = 0,
           replica_notes = 0;  // persist/tables/replica_tables.hpp
  table_id stream_spans = 0;   // persist/tables/stream_spans.hpp
  table_id segments = 0;       // persist/segments/segment_table.hpp
  actor_tables actors;
  tree_event_table events;
  access_table access;
  seen_table seen;
  past_deliveries_table deliveries;
  trash_table bin;
  receipt_table receipts;

  // Makes the tables that are missing, and raises the version of the store. The handles live on if the transaction commits.
  result<void> open(write_transaction& txn);
};

// These count the octets in the pages of one table and of all, as the transaction leaves them.
[[nodiscard]] std::uint64_t size_of_table(MDB_txn* txn, table_id table) noexcept;
[[nodiscard]] std::uint64_t size_of_tables(MDB_txn* txn) noexcept;

// Returns nullopt if the store has no clock yet.
[[nodiscard]] result<std::optional<kept_clock>> read_kept_clock(MDB_txn* txn, table_id meta);

// The highest mailbox id of an actor that this node's own journal has removed; 0 if there is none. No later
// actor gets such an id, because idempotency keys contain it.
[[nodiscard]] result<mailbox_id> read_last_removed_actor(MDB_txn* txn, table_id meta);
result<void> note_removed_actor(write_transaction& txn, table_id meta, mailbox_id id);
result<void> forget_removed_actors(write_transaction& txn, table_id meta);

// Writes the version of a store into its table `meta`.
result<void> put_store_version(write_transaction& txn, table_id meta);

}  // namespace posthorn
