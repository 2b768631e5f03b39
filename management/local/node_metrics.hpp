// The node's metrics with RabbitMQ's names and meanings, so that its public dashboards and alert rules work.
// Metrics that have no equivalent here, such as those of the Erlang runtime, are omitted.
//
// Threads   any.
#pragma once

#include "management/views/broker_view.hpp"

#include <string>

namespace posthorn {

class broker;

// Sums over all queues, in Prometheus' text format.
[[nodiscard]] std::string rabbitmq_metrics(const broker& running, const http::node_summary& node,
                                           const std::string& cluster);
// Returns one series for each queue and exchange instead of the sums. No label's cardinality grows with
// connections or channels.
[[nodiscard]] std::string rabbitmq_metrics_of_objects(const broker& running, const http::node_summary& node,
                                                      const std::string& cluster,
                                                      const std::vector<http::queue_summary>& queues,
                                                      const http::metrics_choice& chosen);

}  // namespace posthorn
