// Tells operators about the queues of kept messages. In a cluster, only the node that leads a queue reports it.
//
// Threads   any.
#pragma once

#include "broker/queues/vhost.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "broker/telemetry/problems.hpp"

#include <memory>
#include <vector>

namespace posthorn {

void find_kept_problems(const std::vector<std::shared_ptr<vhost_port>>& vhosts, std::vector<problem>& out);
void add_kept_metrics(const node_context& node, const std::vector<std::shared_ptr<vhost_port>>& vhosts,
                      metrics_text& out);

}  // namespace posthorn
