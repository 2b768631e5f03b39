// Lists the runs with a failed compensation or a lost reply, and those that have failed without a listener. They come
// from an index, because such a run is not in memory.
//
// Threads   any.
#pragma once

#include "broker/telemetry/problems.hpp"

#include <string_view>
#include <vector>

namespace posthorn {
struct node_context;
}

namespace posthorn::workflows {

// A run that has failed without a listener has this value in `requests::run_problem_index`.
inline constexpr std::string_view unheard_failure = "run_failed";

// Adds one problem of each kind for each workflow, which counts up to 1,000 of the runs that this node leads.
void find_run_problems(const node_context& node, std::vector<problem>& out);

}  // namespace posthorn::workflows
