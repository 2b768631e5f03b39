// The backup of a cluster or of a member belongs to no cluster. It still names the journal groups and the homes that it had, and
// messages may wait in its outboxes.
//
// Threads   the one that starts the broker, before any actor runs.
#pragma once

#include "broker/node_context.hpp"
#include "persist/store.hpp"

#include <functional>
#include <string>

namespace posthorn {

// Makes it the store of a node alone. If it `is_to_found` a cluster, its mailboxes also get the ids of a founder's. A start that is
// cut off in this goes on with it. True: messages have moved, and the store has to be opened and recovered anew.
result<bool> leave_cluster_behind(store& in, recovered_store& recovered, bool is_to_found,
                                  const std::function<void(node_context::severity, const std::string&)>& log);

}  // namespace posthorn
