// The metrics of the shovels and federation links that run on this node, in Prometheus' text format.
//
// Threads   pure functions.
#pragma once

#include "management/views/broker_view.hpp"

#include <string>
#include <vector>

namespace posthorn {

// Counts the links by state. It contains no names, since /metrics needs no login.
[[nodiscard]] std::string link_count_metrics(const std::vector<link_report>& links);
[[nodiscard]] std::string metrics_of_each_link(std::vector<link_report> links,
                                               const http::metrics_choice& chosen);

}  // namespace posthorn
