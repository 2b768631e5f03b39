// Runs one attempt of an activity's call in a C++ worker.
//
// Threads   the task's. An attempt that sends heartbeats faster than they may leave gets a second thread.
#pragma once

#include "durable/kinds/actor_kind.hpp"
#include "durable/workers/worker_side/worker_task.hpp"
#include "durable/workflows/local_function.hpp"

namespace posthorn::workers {

// Throws `invalid_item` if the task is malformed.
void run_call_task(const actor_kind& kind, worker_task& task);
// Runs the function of a `step` task.
void run_function(const workflows::local_function& function, worker_task& task);

}  // namespace posthorn::workers
