// The calls that change exchanges, queues and bindings share these functions.
//
// Threads   pure functions.
#pragma once

#include "access/definitions/topology_definitions.hpp"
#include "management/api/call.hpp"
#include "management/views/topology_view.hpp"

#include <boost/json/object.hpp>

#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// Null: the node is starting, or there is no such virtual host.
[[nodiscard]] std::shared_ptr<const topology> find_topology(const call& asked, const std::string& vhost);
// The virtual hosts that the call is about and whose exchanges the user may see, in the order of their names.
[[nodiscard]] std::vector<std::shared_ptr<const topology>> topologies_of(const call& asked);

// The command that declares what the request's body says, with these fields of the path. `section` is that of a file of
// definitions, whose rules hold: "queues".
[[nodiscard]] result<topology_command> declaration(const call& asked, std::string_view section,
                                                   const boost::json::object& from_path);

// In a path the default exchange is called amq.default.
[[nodiscard]] std::string exchange_in_path(const std::string& name);
// Whether the query says so: "if-unused=true".
[[nodiscard]] bool has_flag(const call& asked, std::string_view name);

[[nodiscard]] response refusal_response(const refusal& why);

// Has it carried out, and answers with `when_done`, or with why it is refused.
void carry_out(const call& asked, decltype(topology_order::what) what, response when_done,
               const responder& answer);

}  // namespace posthorn::http
