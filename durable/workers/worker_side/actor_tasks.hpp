// Runs the tasks of actors in a C++ worker: `turns`, `query`, `index` and `load`.
//
// Threads   any; a task keeps nothing for the next one.
// Errors    an exception of a handler becomes its result. `task_aborted` and `invalid_item` pass.
#pragma once

#include "durable/workers/worker_side/worker_task.hpp"

namespace posthorn {
struct actor_kind;
}

namespace posthorn::workers {

void run_actor_task(const actor_kind& kind, worker_task& task);

}  // namespace posthorn::workers
