// Releases everything that waits for a run that an operator forgets. It needs only the history, and never the run's code.
//
// Threads   the handler's.
#pragma once

namespace posthorn {
class raw_turn;
}  // namespace posthorn

namespace posthorn::workflows {

// Leaves the run's call limits, cancels its open calls and children, and fails its callers. No compensation runs.
void release_run(raw_turn& turn);

}  // namespace posthorn::workflows
