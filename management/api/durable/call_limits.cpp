#include "management/api/durable/call_limits.hpp"

#include "management/api/durable/openapi.hpp"

namespace posthorn::http {
namespace {

constexpr std::string_view call_limit_openapi = R"({
"paths": {
  "/api/call-limits": {"get": {"operationId": "listCallLimits", "summary": "List call limits", "returns": "CallLimitPage",
    "parameters": [{"name": "after", "in": "query", "schema": {"type": "string"}},
                   {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 100}}]}},
  "/api/call-limits/{name}": {
    "get": {"operationId": "getCallLimit", "summary": "Show a call limit with its keys", "returns": "CallLimit",
      "parameters": [{"name": "after", "in": "query", "schema": {"type": "string"}},
                     {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 1000}}]},
    "put": {"operationId": "putCallLimit", "summary": "Create or replace a call limit", "returns": "CallLimitDefinition",
      "requestBody": {"required": true,
                      "content": {"application/json": {"schema": {"$ref": "#/components/schemas/CallLimitDefinition"}}}}},
    "delete": {"operationId": "deleteCallLimit", "summary": "Delete a call limit"}},
  "/api/call-limits/{name}/pause": {
    "post": {"operationId": "pauseCallLimit", "summary": "Let no further attempt start", "returns": "CallLimitDefinition"}},
  "/api/call-limits/{name}/resume": {
    "post": {"operationId": "resumeCallLimit", "summary": "End a pause", "returns": "CallLimitDefinition"}}},
"components": {"schemas": {
  "CallBounds": {"type": "object",
    "properties": {"at_once": {"type": "integer", "minimum": 1, "maximum": 10000}, "rate": {"type": "integer", "minimum": 1},
      "period": {"type": "integer", "format": "int64", "minimum": 1, "description": "Milliseconds."}}},
  "CallLimitDefinition": {"allOf": [{"$ref": "#/components/schemas/CallBounds"}, {"type": "object",
    "properties": {"name": {"type": "string", "readOnly": true}, "per_key": {"$ref": "#/components/schemas/CallBounds"},
      "lease": {"type": "integer", "minimum": 1000, "description": "Milliseconds."}, "paused": {"type": "boolean"},
      "if_missing": {"type": "boolean", "writeOnly": true},
      "all_kinds": {"type": "boolean", "writeOnly": true, "description": "Removes the owner. Only for administrators."},
      "owner": {"type": "string", "readOnly": true, "description": "The non-administrator who created the limit."},
      "kinds": {"type": "array", "items": {"type": "string"}, "readOnly": true,
        "description": "Patterns for KIND/. Other kinds use the limit only if a call names it. Missing: all kinds."}}}]},
  "CallLimit": {"allOf": [{"$ref": "#/components/schemas/CallLimitDefinition"}, {"type": "object",
    "properties": {"running": {"type": "integer"}, "waiting": {"type": "integer"}, "expired": {"type": "integer"},
      "started": {"type": "integer", "format": "int64"}, "error": {"type": "string"}, "next": {"type": ["string", "null"]},
      "keys": {"type": "array", "items": {"type": "object",
        "properties": {"key": {"type": "string"}, "running": {"type": "integer"}, "waiting": {"type": "integer"}}}}}}]},
  "CallLimitPage": {"type": "object", "properties": {"next": {"type": ["string", "null"]},
    "limits": {"type": "array", "items": {"$ref": "#/components/schemas/CallLimit"}}}}}}})";

}  // namespace

void list_call_limits(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.list", answer);
}
void show_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.get", answer);
}
void put_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.put", answer);
}
void delete_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.delete", answer);
}
void pause_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.pause", answer);
}
void resume_call_limit(const call& asked, const responder& answer) {
  answer_by_control(asked, "limits.resume", answer);
}

boost::json::object with_call_limit_routes(boost::json::object document) {
  return with_named_routes(std::move(document), call_limit_openapi, "call-limits");
}

}  // namespace posthorn::http
