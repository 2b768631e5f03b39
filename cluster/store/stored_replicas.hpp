// The node's store behind `replica_store`. This part decides when something is written; the committer writes it.
#pragma once

#include "cluster/groups/replica_store.hpp"
#include "cluster/links/links.hpp"

#include <memory>

namespace posthorn {
struct node_context;
}

namespace posthorn::cluster {

struct replica_store_limits {
  std::size_t waiting_max = std::size_t{16} << 20;  // octets of changes in memory
  std::size_t slice_size = std::size_t{1}
                           << 20;         // a slice ends with the message, state or event that reaches it
  std::chrono::milliseconds delay{1000};  // between two writes that nothing hurries
};

// Any thread may make it, as soon as the store is open; only its const functions and `on_progress` are called before the broker
// runs. It is destroyed when the cluster's thread has stopped, and before `network`. It may outlive `node`.
[[nodiscard]] std::unique_ptr<replica_store> make_replica_store(node_context& node, links& network,
                                                                const replica_store_limits& limits = {});

}  // namespace posthorn::cluster
