// Lists the runs with a failed compensation or a lost reply. They come from an index, because such a run is not in memory.
//
// Threads   any.
#pragma once

#include "broker/telemetry/problems.hpp"

#include <vector>

namespace posthorn {
struct node_context;
}

namespace posthorn::workflows {

// Adds one problem of each kind for each workflow, which counts up to 1,000 of the runs that this node leads.
void find_run_problems(const node_context& node, std::vector<problem>& out);

}  // namespace posthorn::workflows
