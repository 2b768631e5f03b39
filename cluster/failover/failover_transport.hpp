// Gives the client side and the leader side of failover access to each other and to the rest of their node.
//
// Threads   the cluster's.
#pragma once

#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/leads/group_leaderships.hpp"
#include "cluster/queues/schema_gate.hpp"

#include <chrono>
#include <functional>

namespace posthorn::cluster {

// A delivery lease lasts at most this long after it arrives.
// After a longer idle period, the node requests a new lease.
inline constexpr std::chrono::milliseconds permit_time_max{900};

struct failover_transport {
  node_context& node;
  links& network;
  journal_groups& groups;
  group_leaderships& leads;
  const schema_gate& gate;
  // The receiver may be this node itself. The traffic is never delivered within the call.
  std::function<void(node_number to, traffic what)> send;
};

}  // namespace posthorn::cluster
