// The node's store behind `replica_store`. This part decides when something is written; the committer writes it.
#pragma once

#include "cluster/groups/replica_store.hpp"
#include "cluster/links/links.hpp"

#include <memory>

namespace posthorn {
struct node_context;
}

namespace posthorn::cluster {

// Any thread may make it, as soon as the store is open; only its const functions and `on_progress` are called before the broker
// runs. It is destroyed when the cluster's thread has stopped, and before `network`. It may outlive `node`.
[[nodiscard]] std::unique_ptr<replica_store> make_replica_store(node_context& node, links& network);

}  // namespace posthorn::cluster
