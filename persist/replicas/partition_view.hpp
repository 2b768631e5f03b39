// A point-in-time view of one partition: its stored segments, overlaid with the changes that are durable in a Raft
// log or in the store's own log.
//
// Threads   an object belongs to the thread of its transaction.
#pragma once

#include "persist/replicas/replica_view.hpp"

namespace posthorn {

struct partition_view {
  store_snapshot stored;
  mailbox_extract unwritten;  // It has no messages.
};

}  // namespace posthorn
