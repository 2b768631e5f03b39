// Answers HTTP requests with control calls (durable/controls/core/control_call.hpp), on any node.
#pragma once

#include "management/api/core/call.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

// The arguments are the fields of the JSON body, the parameters of the query as strings, and the values of the path. The
// header Idempotency-Key of a POST becomes `key`. The status is 201 if the result has "created": true, 204 if it is empty,
// and otherwise 200. Failures are 400, 403, 404, 503 and 504.
void answer_by_control(const call& asked, std::string_view operation, const responder& answer);
// The same with exactly these arguments.
void answer_by_control(const call& asked, std::string_view operation, boost::json::object arguments,
                       const responder& answer);

}  // namespace posthorn::http
