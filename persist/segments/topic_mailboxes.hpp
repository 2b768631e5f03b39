// Partitions and group coordinators keep their state in segments and `mailbox_record`s, with or without replicas.
// These functions let that state follow its mailbox.
//
// Threads   as the transactions.
#pragma once

#include "mailbox/routing/topology.hpp"
#include "persist/segments/segment_writer.hpp"

namespace posthorn {

// The keys of the records with a feed's position begin with this.
inline constexpr char feed_record_prefix = 'F';
// cluster/recovery/group_filler.hpp explains this record.
inline constexpr std::string_view fill_record_key = "filled";

[[nodiscard]] bool is_topic_mailbox(const queue_definition& queue);
// Returns nullopt if the store has no such definition.
[[nodiscard]] result<std::optional<queue_definition>> stored_queue(MDB_txn* txn, const store_tables& tables,
                                                                   mailbox_id mailbox);
// Returns true if the record has no meaning outside of the Raft group that wrote it.
[[nodiscard]] bool is_record_of_raft_group(std::string_view key, std::string_view value);

result<void> erase_topic_state(write_transaction& txn, const store_tables& tables, segment_writer& segments,
                               mailbox_id mailbox);
// Leaves out the records of Raft groups.
result<void> copy_topic_state(write_transaction& txn, const store_tables& tables, segment_writer& segments,
                              mailbox_id from, mailbox_id to);
// Erases everything else from the table `replica_notes`, in a store that gives up its replicas. The records of
// the node's own journal stay.
result<void> keep_only_topic_records(write_transaction& txn, const store_tables& tables);

}  // namespace posthorn
