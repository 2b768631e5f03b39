// The handlers of requests from clients that have logged in. Each responds now or in a callback (call.hpp).
// The request lives as long as the call, and the handler may move from it.
#pragma once

#include "gateway/kafka/call.hpp"

namespace posthorn::kafka {

// Brokers and leaders.
void handle(call& c, metadata_request& request);
void handle(call& c, describe_cluster_request& request);
void handle(call& c, find_coordinator_request& request);

// Partitions. Produce is in produce.hpp.
void handle(call& c, fetch_request& request);
void handle(call& c, list_offsets_request& request);
void handle(call& c, offset_for_leader_epoch_request& request);
void handle(call& c, delete_records_request& request);
void handle(call& c, describe_producers_request& request);

// Consumer groups. These ask only the coordinators that run on this node.
void handle(call& c, offset_commit_request& request);
void handle(call& c, txn_offset_commit_request& request);
void handle(call& c, offset_fetch_request& request);
void handle(call& c, offset_delete_request& request);
void handle(call& c, join_group_request& request);
void handle(call& c, sync_group_request& request);
void handle(call& c, heartbeat_request& request);
void handle(call& c, leave_group_request& request);
void handle(call& c, describe_groups_request& request);
void handle(call& c, list_groups_request& request);
void handle(call& c, delete_groups_request& request);

// Transactions.
void handle(call& c, init_producer_id_request& request);
void handle(call& c, add_partitions_to_txn_request& request);
void handle(call& c, add_offsets_to_txn_request& request);
void handle(call& c, end_txn_request& request);
void handle(call& c, describe_transactions_request& request);
void handle(call& c, list_transactions_request& request);
void handle(call& c, write_txn_markers_request& request);

// Administration.
void handle(call& c, create_topics_request& request);
void handle(call& c, delete_topics_request& request);
void handle(call& c, create_partitions_request& request);
void handle(call& c, describe_configs_request& request);
void handle(call& c, alter_configs_request& request);
void handle(call& c, incremental_alter_configs_request& request);
void handle(call& c, describe_log_dirs_request& request);
void handle(call& c, list_partition_reassignments_request& request);
void handle(call& c, describe_acls_request& request);
void handle(call& c, create_acls_request& request);
void handle(call& c, delete_acls_request& request);

}  // namespace posthorn::kafka
