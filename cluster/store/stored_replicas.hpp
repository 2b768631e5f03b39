// Implements `replica_store` on the node's store. This part decides when something is written; the committer
// writes it.
#pragma once

#include "cluster/groups/replica_store.hpp"
#include "cluster/links/links.hpp"

#include <memory>

namespace posthorn {
struct node_context;
}

namespace posthorn::cluster {

struct replica_store_limits {
  std::size_t waiting_max = std::size_t{16} << 20;  // bytes of changes in memory
  std::size_t slice_size = std::size_t{1}
                           << 20;         // a slice ends with the message, state or event that reaches it
  std::chrono::milliseconds delay{1000};  // between two writes, if none is urgent
};

// May be called on any thread, as soon as the store is open. Before the broker runs, only the const functions
// and `on_progress` of the result may be called. Destroy it after the cluster thread has stopped, and before
// `network`. It may outlive `node`.
[[nodiscard]] std::unique_ptr<replica_store> make_replica_store(node_context& node, links& network,
                                                                const replica_store_limits& limits = {});

}  // namespace posthorn::cluster
