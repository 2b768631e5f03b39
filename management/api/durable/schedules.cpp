#include "management/api/durable/schedules.hpp"

#include "management/api/durable/openapi.hpp"

namespace posthorn::http {
namespace {

// `with_named_routes` adds what all operations have in common.
constexpr std::string_view schedule_openapi = R"({
"paths": {
  "/api/schedules": {"get": {"operationId": "listSchedules", "summary": "List schedules", "returns": "SchedulePage",
    "parameters": [{"name": "after", "in": "query", "schema": {"type": "string"}},
                   {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 1000}}]}},
  "/api/schedules/{name}": {
    "get": {"operationId": "getSchedule", "summary": "Show a schedule", "returns": "Schedule"},
    "put": {"operationId": "putSchedule", "summary": "Create or replace a schedule", "returns": "Schedule",
      "requestBody": {"required": true,
                      "content": {"application/json": {"schema": {"$ref": "#/components/schemas/ScheduleDefinition"}}}}},
    "delete": {"operationId": "deleteSchedule", "summary": "Delete a schedule"}},
  "/api/schedules/{name}/pause": {"post": {"operationId": "pauseSchedule", "summary": "Pause a schedule", "returns": "Schedule"}},
  "/api/schedules/{name}/resume": {"post": {"operationId": "resumeSchedule", "summary": "End a pause", "returns": "Schedule"}},
  "/api/schedules/{name}/run": {"post": {"operationId": "runSchedule", "summary": "Fire a schedule now", "returns": "ScheduleFiring",
    "parameters": [{"$ref": "#/components/parameters/idempotencyKey"}]}}},
"components": {"schemas": {
  "ScheduleDefinition": {"type": "object", "required": ["cron"], "description": "It has either workflow, or to and type.",
    "properties": {"cron": {"type": "string"}, "time_zone": {"type": "string"}, "workflow": {"type": "string"},
      "to": {"type": "string"}, "type": {"type": "string"}, "input": {}, "time_field": {"type": "string"},
      "overlap": {"type": "string", "enum": ["skip", "allow", "queue", "cancel"], "description": "The default is queue."},
      "missed": {"type": "string", "enum": ["latest", "all", "skip"]},
      "grace": {"type": "integer", "format": "int64", "minimum": 1000, "description": "Milliseconds."}, "paused": {"type": "boolean"}}},
  "ScheduleFiring": {"type": "object", "description": "Times are milliseconds since 1970.",
    "properties": {"time": {"type": "integer", "format": "int64"}, "at": {"type": "integer", "format": "int64"},
      "manual": {"type": "boolean"}, "to": {"type": "string"}, "reason": {"type": "string"}, "count": {"type": "integer"},
      "outcome": {"type": "string", "enum": ["running", "completed", "failed", "skipped", "missed"]}}},
  "Schedule": {"allOf": [{"$ref": "#/components/schemas/ScheduleDefinition"}, {"type": "object",
    "properties": {"name": {"type": "string"}, "next_times": {"type": "array", "items": {"type": "integer", "format": "int64"}},
      "recent": {"type": "array", "items": {"$ref": "#/components/schemas/ScheduleFiring"}},
      "running": {"type": "integer"}, "fired": {"type": "integer"}, "skipped": {"type": "integer"},
      "missed_count": {"type": "integer"}, "problem": {"type": ["string", "null"]}}}]},
  "SchedulePage": {"type": "object", "properties": {"next": {"type": ["string", "null"]},
    "schedules": {"type": "array", "items": {"$ref": "#/components/schemas/Schedule"}}}}}}})";

}  // namespace

void list_schedules(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.list", answer);
}
void show_schedule(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.get", answer);
}
void put_schedule(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.put", answer);
}
void delete_schedule(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.delete", answer);
}
void pause_schedule(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.pause", answer);
}
void resume_schedule(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.resume", answer);
}
void run_schedule(const call& asked, const responder& answer) {
  answer_by_control(asked, "schedules.run", answer);
}

boost::json::object with_schedule_routes(boost::json::object document) {
  return with_named_routes(std::move(document), schedule_openapi, "schedules");
}

}  // namespace posthorn::http
