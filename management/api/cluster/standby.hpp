// Shows the standbys of a cluster in the management API.
//
// Threads   pure functions.
#pragma once

#include "management/views/cluster_view.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

// Adds `standby`, and for a standby its lag.
void add_standby_fields(const member_summary& one, boost::json::object& to);
[[nodiscard]] std::vector<problem_summary> problems_of_standbys(const cluster_summary& cluster);

}  // namespace posthorn::http
