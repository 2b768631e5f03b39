// Shares the records of crashes (durable/kinds/crash_log.hpp) among the nodes, so that a poison message need
// not crash each node that may lead its group. A node sends all its records to a node that comes up, and to
// all nodes when it changes one. Releases without this topic ignore its frames.
//
// Threads   the cluster's.
#pragma once

#include "cluster/actors/actor_network.hpp"
#include "durable/kinds/crash_log.hpp"

#include <memory>

namespace posthorn::cluster {

// Call it before the links start serving. The exchange lives as long as the links.
void exchange_crash_records(const std::shared_ptr<actor_network>& network,
                            const std::shared_ptr<crash_log>& crashes);

}  // namespace posthorn::cluster
