// The traffic and resources of each node, for `GET /api/health/now` and the live view `health`.
//
// Threads   its caller's.
#pragma once

#include "management/api/core/call.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/live_view.hpp"
#include "management/live/peer_readings.hpp"

#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <vector>

namespace posthorn::http {

// A standalone node is its own only member.
[[nodiscard]] std::vector<member_summary> members_or_self(const node_parts& node);

[[nodiscard]] boost::json::object own_health_as_json(const broker_view& broker, const live_health& now);

// Returns an object for each selected node, by name, or nullopt while a node's first reply is awaited.
[[nodiscard]] std::optional<boost::json::object> health_of_nodes(const node_parts& node,
                                                                 const live_health& own,
                                                                 const live_subscription& want,
                                                                 const std::string& user,
                                                                 peer_readings& peers);

}  // namespace posthorn::http
