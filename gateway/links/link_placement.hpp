// Decides which links run on this node [link 3]. A federated queue's links run where the queue runs, and any other
// on the leader of a shard of `amq.link`, while that leader has its lease.
//
// Threads   the link thread. Times are in milliseconds.
#pragma once

#include "gateway/core/server_context.hpp"
#include "gateway/links/link_spec.hpp"

#include <map>

namespace posthorn::gateway {

class link_placement {
public:
  explicit link_placement(server_context& server) : server_{server}, node_{server.node.context()} {}

  // Call this for each link several times a second.
  [[nodiscard]] bool runs_here(const link_spec& spec);

private:
  struct lease {
    std::weak_ptr<journal> lead;
    std::int64_t led_since = 0, asked_at = 0;
    std::shared_ptr<std::atomic<bool>> is_confirmed{};  // the request of `asked_at`
    std::int64_t slow_time = 0, slow_at = 0;            // the duration and end of the last slow confirmation
  };
  [[nodiscard]] bool leads(group_id group);

  server_context& server_;
  node_context& node_;
  std::map<group_id, lease> leases_;
};

}  // namespace posthorn::gateway
