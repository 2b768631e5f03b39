// The routes below /api/schedules (docs/reference/service-api.md).
#pragma once

#include "management/api/durable/control_calls.hpp"

namespace posthorn::http {

void list_schedules(const call& asked, const responder& answer);
void show_schedule(const call& asked, const responder& answer);
void put_schedule(const call& asked, const responder& answer);
void delete_schedule(const call& asked, const responder& answer);
void pause_schedule(const call& asked, const responder& answer);
void resume_schedule(const call& asked, const responder& answer);
void run_schedule(const call& asked, const responder& answer);

// Adds these routes to an OpenAPI document.
[[nodiscard]] boost::json::object with_schedule_routes(boost::json::object document);

}  // namespace posthorn::http
