// Finds the actors, runs, queues and clients that a run has touched. docs/reference/http.md describes the
// JSON.
//
// Threads   the handler's.
#pragma once

#include "durable/workflows/run_history.hpp"
#include "durable/workflows/step_states.hpp"

#include <boost/json/object.hpp>

#include <vector>

namespace posthorn::workflows {

// Adds `links` and `links_complete` to the report of a run, and `link` to those of its `steps` that have one.
void add_run_links(const raw_turn& turn, const run_history& history, const std::vector<step_state>& steps,
                   boost::json::object& report);

}  // namespace posthorn::workflows
