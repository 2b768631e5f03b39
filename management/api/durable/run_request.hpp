// The checks and requests that the routes for the runs of workflows share.
//
// Threads   called on the HTTP server's threads.
#pragma once

#include "management/api/core/route.hpp"
#include "management/api/durable/actor_request.hpp"

#include <boost/json/object.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// Returns the response if the path does not name a workflow, or a possible run of one.
[[nodiscard]] std::optional<response> refusal_of_workflow(const call& asked);
// The same, and checks the user's permission.
[[nodiscard]] std::optional<response> refusal_to_change_run(const call& asked);

[[nodiscard]] actor_request request_to_run(const call& asked, std::string_view type,
                                           const boost::json::object& fields);
// Returns the response if the run did not reply, or replied with an error.
[[nodiscard]] std::optional<response> failure_of_run(const std::optional<typed_json>& reply);

// Fails unless the text names a policy for reused ids.
[[nodiscard]] result<void> check_reuse(std::string_view policy);
// Returns the body of the request as the fields of a `requests::start_type`, if its messages fit the kind.
[[nodiscard]] result<boost::json::object> start_in_body(const call& asked, const kind_description& kind);

}  // namespace posthorn::http
