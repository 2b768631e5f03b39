// The clients' side and the leader's side reach each other, and the rest of their node, through this.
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

// No permit lasts longer than this after the node's last frame, so it is over before anybody takes that node for silent. After a
// longer rest, the node asks for a new one.
inline constexpr std::chrono::milliseconds permit_time_max{900};

struct failover_transport {
  node_context& node;
  links& network;
  journal_groups& groups;
  group_leaderships& leads;
  const schema_gate& gate;
  // The receiver may be this node itself, and never gets the traffic within the call.
  std::function<void(node_number to, traffic what)> send;
};

}  // namespace posthorn::cluster
