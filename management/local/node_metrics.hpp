// The node's metrics by RabbitMQ's names and with their meaning, so that its public dashboards and rules for alerts find them. What is
// counted for nothing here, such as the runtime of Erlang, is left out.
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
// These have a series for each queue and exchange in place of the sums. No label grows with connections or channels.
[[nodiscard]] std::string rabbitmq_metrics_of_objects(const broker& running, const http::node_summary& node,
                                                      const std::string& cluster,
                                                      const std::vector<http::queue_summary>& queues,
                                                      const http::metrics_choice& chosen);

}  // namespace posthorn
