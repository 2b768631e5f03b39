// A trace's mark does not travel with a message, so a publish from another node is compared with this node's
// watch when it arrives.
//
// Threads   any.
#pragma once

#include "broker/interfaces/other_nodes.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"

#include <memory>
#include <span>
#include <string_view>

namespace posthorn::cluster {

// Call this before the queue has the batch. `to` is null if the queue is gone.
inline void trace_remote_publishes(node_context& node, node_number from, std::string_view vhost,
                                   const std::shared_ptr<queue_port>& to, const publish_batch& batch) {
  if (!node.tracer.is_watching() || !to || from == node.number || node.others == nullptr) [[likely]]
    return;
  const auto by = "node " + node.others->name_of(from);
  for (const auto& one : batch.messages) node.tracer.on_published(vhost, *one.message, std::span{&to, 1}, by);
}

}  // namespace posthorn::cluster
