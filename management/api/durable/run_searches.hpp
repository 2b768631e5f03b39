// Searches for runs, and jobs on the runs that match (docs/services/workflow-search.md).
//
//   GET  /api/runs?workflow=order&state=failed,running&attribute.customer=7&started_from=TIME&count=100&after=NEXT
//   GET  /api/runs/count?workflow=order
//   POST /api/jobs   {"action": "retry", "filter": {"workflow": "order", "states": ["failed"]}}
//   GET  /api/jobs, /api/jobs/ID
//   POST /api/jobs/ID/stop
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void search_workflow_runs(const call& asked, const responder& answer);
void count_workflow_runs(const call& asked, const responder& answer);
void create_run_job(const call& asked, const responder& answer);
void list_run_jobs(const call& asked, const responder& answer);
void show_run_job(const call& asked, const responder& answer);
void stop_run_job(const call& asked, const responder& answer);

// These routes are described by the `paths` and `components` of an OpenAPI document.
extern const std::string_view run_search_openapi;

}  // namespace posthorn::http
