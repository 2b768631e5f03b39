#include "management/api/durable/run_searches.hpp"

#include "base/readable_text.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/control_calls.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>

#include <set>
#include <sstream>

namespace posthorn::http {
namespace {

result<boost::json::object> search_arguments_in(std::string_view query) {
  constexpr std::string_view attribute_prefix = "attribute.";
  const auto parameters = parse_query(query);
  if (!parameters) return parameters.error();
  boost::json::object out, filter, attributes;
  std::set<std::string> seen;
  for (const auto& [name, value] : *parameters) {
    if (!seen.insert(name).second)
      return refused("the parameter " + in_quotes(name.substr(0, 64)) + " is given twice");
    if (name.starts_with(attribute_prefix)) {
      attributes[name.substr(attribute_prefix.size())] = value;
    } else if (name == "state") {
      auto& states = filter["states"].emplace_array();
      std::istringstream list{value};
      for (std::string one; std::getline(list, one, ',');) states.emplace_back(one);
    } else if (name == "workflow" || name.starts_with("started_") || name.starts_with("ended_")) {
      filter[name] = value;
    } else if (name == "count" || name == "after") {
      out[name] = value;
    } else {
      return refused(in_quotes(name.substr(0, 64)) +
                     " is not a valid parameter: expected workflow, state, attribute.NAME, "
                     "started_from, started_before, ended_from, ended_before, count or after");
    }
  }
  filter["attributes"] = std::move(attributes);
  out["filter"] = std::move(filter);
  return out;
}

void answer_run_search(const call& asked, std::string_view operation, const responder& answer) {
  auto arguments = search_arguments_in(asked.request.query);
  if (!arguments) return answer(error_response(400, arguments.error().text));
  answer_by_control(asked, operation, std::move(*arguments), answer);
}

}  // namespace

void search_workflow_runs(const call& asked, const responder& answer) {
  answer_run_search(asked, "runs.search", answer);
}

void count_workflow_runs(const call& asked, const responder& answer) {
  answer_run_search(asked, "runs.count", answer);
}

void create_run_job(const call& asked, const responder& answer) {
  answer_by_control(asked, "jobs.create", answer);
}

void list_run_jobs(const call& asked, const responder& answer) {
  answer_by_control(asked, "jobs.list", answer);
}

void show_run_job(const call& asked, const responder& answer) {
  answer_by_control(asked, "jobs.get", answer);
}

void stop_run_job(const call& asked, const responder& answer) {
  answer_by_control(asked, "jobs.stop", answer);
}

const std::string_view run_search_openapi = R"({
"paths": {
  "/api/runs": {
    "get": {"operationId": "searchRuns", "summary": "Search the runs of a workflow", "parameters": [
        {"name": "workflow", "in": "query", "schema": {"type": "string"}, "required": true},
        {"name": "state", "in": "query", "schema": {"type": "array", "items": {"$ref": "#/components/schemas/RunState"}}, "explode": false},
        {"name": "attributes", "in": "query", "schema": {"type": "object", "additionalProperties": {"type": "string"}}, "description": "Each key is attribute.NAME."},
        {"name": "started_from", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "started_before", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "ended_from", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "ended_before", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 1000}},
        {"name": "after", "in": "query", "schema": {"type": "string"}}],
      "responses": {"default": {"$ref": "#/components/responses/error"},
        "200": {"description": "The call has succeeded.", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/RunPage"}}}}}}},
  "/api/runs/count": {
    "get": {"operationId": "countRuns", "summary": "Count the runs that match", "parameters": [
        {"name": "workflow", "in": "query", "schema": {"type": "string"}, "required": true},
        {"name": "state", "in": "query", "schema": {"type": "array", "items": {"$ref": "#/components/schemas/RunState"}}, "explode": false},
        {"name": "attributes", "in": "query", "schema": {"type": "object", "additionalProperties": {"type": "string"}}, "description": "Each key is attribute.NAME."},
        {"name": "started_from", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "started_before", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "ended_from", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}},
        {"name": "ended_before", "in": "query", "schema": {"$ref": "#/components/schemas/Time"}}],
      "responses": {"default": {"$ref": "#/components/responses/error"},
        "200": {"description": "The call has succeeded.", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/RunCount"}}}}}}},
  "/api/jobs": {
    "get": {"operationId": "listJobs", "summary": "List the jobs", "parameters": [
        {"name": "count", "in": "query", "schema": {"type": "integer", "minimum": 1, "maximum": 1000}},
        {"name": "after", "in": "query", "schema": {"type": "string"}}],
      "responses": {"default": {"$ref": "#/components/responses/error"},
        "200": {"description": "The call has succeeded.", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/JobPage"}}}}}},
    "post": {"operationId": "createJob", "summary": "Act on all runs that match", "parameters": [
        {"$ref": "#/components/parameters/idempotencyKey"}],
      "requestBody": {"required": true, "content": {"application/json": {"schema": {"$ref": "#/components/schemas/NewJob"}}}},
      "responses": {"default": {"$ref": "#/components/responses/error"},
        "200": {"description": "The call has succeeded.", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Job"}}}}}}},
  "/api/jobs/{id}": {
    "get": {"operationId": "getJob", "summary": "Show the progress of a job", "parameters": [
        {"name": "id", "in": "path", "required": true, "schema": {"type": "string"}}],
      "responses": {"default": {"$ref": "#/components/responses/error"},
        "200": {"description": "The call has succeeded.", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Job"}}}}}}},
  "/api/jobs/{id}/stop": {
    "post": {"operationId": "stopJob", "summary": "Stop a job", "parameters": [
        {"name": "id", "in": "path", "required": true, "schema": {"type": "string"}}],
      "responses": {"default": {"$ref": "#/components/responses/error"},
        "200": {"description": "The call has succeeded.", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Job"}}}}}}}},
"components": {"schemas": {
  "Time": {"type": "integer", "format": "int64", "description": "Milliseconds since 1970."},
  "RunState": {"enum": ["running", "compensating", "completed", "failed", "cancelled", "terminated", "compensation_failed"]},
  "RunFilter": {"type": "object", "required": ["workflow"], "properties": {
    "workflow": {"type": "string"},
    "states": {"type": "array", "items": {"$ref": "#/components/schemas/RunState"}},
    "attributes": {"type": "object", "additionalProperties": {"type": "string"}},
    "started_from": {"$ref": "#/components/schemas/Time"},
    "started_before": {"$ref": "#/components/schemas/Time"}, "ended_from": {"$ref": "#/components/schemas/Time"},
    "ended_before": {"$ref": "#/components/schemas/Time"}}},
  "RunSummary": {"type": "object", "properties": {
    "name": {"type": "string"}, "state": {"$ref": "#/components/schemas/RunState"},
    "started_at": {"$ref": "#/components/schemas/Time"},
    "ended_at": {"type": ["integer", "null"], "format": "int64"},
    "attributes": {"type": "object", "additionalProperties": {"type": "string"}}}},
  "RunPage": {"type": "object", "properties": {
    "runs": {"type": "array", "items": {"$ref": "#/components/schemas/RunSummary"}},
    "next": {"type": ["string", "null"]}, "examined": {"type": "integer"}}},
  "RunCount": {"type": "object", "properties": {
    "count": {"type": "integer"}, "exact": {"type": "boolean"}, "at": {"$ref": "#/components/schemas/Time"},
    "examined": {"type": "integer"}}},
  "JobSignal": {"type": "object", "required": ["type"], "properties": {
    "type": {"type": "string"}, "body": {}}},
  "NewJob": {"type": "object", "required": ["action", "filter"], "properties": {
    "id": {"type": "string"}, "action": {"enum": ["cancel", "terminate", "retry", "signal"]},
    "filter": {"$ref": "#/components/schemas/RunFilter"}, "reason": {"type": "string"},
    "signal": {"$ref": "#/components/schemas/JobSignal"}}},
  "JobRefusal": {"type": "object", "properties": {
    "reason": {"type": "string"}, "count": {"type": "integer"},
    "runs": {"type": "array", "items": {"type": "string"}}}},
  "Job": {"type": "object", "properties": {
    "id": {"type": "string"}, "action": {"type": "string"}, "filter": {"$ref": "#/components/schemas/RunFilter"},
    "reason": {"type": "string"}, "signal": {"$ref": "#/components/schemas/JobSignal"},
    "user": {"type": "string"}, "state": {"enum": ["counting", "running", "done", "stopped", "failed"]},
    "matched": {"type": "integer"}, "done": {"type": "integer"}, "refused": {"type": "integer"},
    "unanswered": {"type": "integer"},
    "refusals": {"type": "array", "items": {"$ref": "#/components/schemas/JobRefusal"}},
    "problem": {"type": ["string", "null"]}, "created_at": {"$ref": "#/components/schemas/Time"},
    "ended_at": {"type": ["integer", "null"], "format": "int64"}}},
  "JobPage": {"type": "object", "properties": {
    "jobs": {"type": "array", "items": {"$ref": "#/components/schemas/Job"}},
    "next": {"type": ["string", "null"]}}}}}})";

}  // namespace posthorn::http
