// The calls that change exchanges, queues and bindings share these functions.
//
// Threads   pure functions.
#pragma once

#include "access/definitions/topology_definitions.hpp"
#include "management/api/core/call.hpp"
#include "management/views/topology_view.hpp"

#include <boost/json/object.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// Returns null if the node is starting, or there is no such virtual host.
[[nodiscard]] std::shared_ptr<const topology> find_topology(const call& asked, const std::string& vhost);
// Returns the virtual hosts that the request addresses and whose exchanges the user may see, sorted by name.
[[nodiscard]] std::vector<std::shared_ptr<const topology>> topologies_of(const call& asked);

// Builds the declare command from the request body and the fields in `from_path`. `section` names the section
// of a definitions file whose rules apply, such as "queues".
[[nodiscard]] result<topology_command> declaration(const call& asked, std::string_view section,
                                                   const boost::json::object& from_path);

// In a path the default exchange is called amq.default.
[[nodiscard]] std::string exchange_in_path(const std::string& name);
// Returns true if the query sets this flag, as in "if-unused=true".
[[nodiscard]] bool has_flag(const call& asked, std::string_view name);

[[nodiscard]] response refusal_response(const refusal& why);

// Applies the change, and responds with `when_done`, or with the reason why it was rejected.
void carry_out(const call& asked, decltype(topology_order::what) what, response when_done,
               const responder& answer);

}  // namespace posthorn::http
