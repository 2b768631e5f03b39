// A store restored from the backup of a cluster or a member does not belong to a cluster. It still refers to
// its former Raft groups and owner nodes, and messages may wait in its outboxes.
//
// Threads   the one that starts the broker, before any actor runs.
#pragma once

#include "broker/node_context.hpp"
#include "persist/store.hpp"

#include <functional>
#include <string>

namespace posthorn {

// Converts the store to that of a standalone node. With `is_to_found`, its mailboxes also get the ids of a
// cluster's founding node. An interrupted conversion resumes at the next start. Returns true if messages were
// moved, in which case the store must be reopened and recovered again.
result<bool> leave_cluster_behind(store& in, recovered_store& recovered, bool is_to_found,
                                  const std::function<void(node_context::severity, const std::string&)>& log);

}  // namespace posthorn
