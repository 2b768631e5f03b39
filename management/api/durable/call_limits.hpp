// The routes below /api/call-limits (docs/reference/service-api.md). Each is one control call.
#pragma once

#include "management/api/durable/control_calls.hpp"

namespace posthorn::http {

void list_call_limits(const call& asked, const responder& answer);
void show_call_limit(const call& asked, const responder& answer);
void put_call_limit(const call& asked, const responder& answer);
void delete_call_limit(const call& asked, const responder& answer);
void pause_call_limit(const call& asked, const responder& answer);
void resume_call_limit(const call& asked, const responder& answer);

// Adds these routes to an OpenAPI document.
[[nodiscard]] boost::json::object with_call_limit_routes(boost::json::object document);

}  // namespace posthorn::http
