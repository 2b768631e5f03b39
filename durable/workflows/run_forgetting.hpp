// Releases everything that waits for a run that an operator forgets. It needs only the history, and never the run's code.
//
// Threads   the handler's.
#pragma once

namespace posthorn {
class raw_turn;
struct actor_erasure;
}  // namespace posthorn

namespace posthorn::workflows {

// Leaves the run's call limits, cancels its open calls and children, and fails its callers. No compensation runs.
// An erasure notifies neither the children nor a parent that it erases, because they would run their code.
// Unread signals become dead letters, except in an erasure.
void release_run(raw_turn& turn);
void find_run_family(raw_turn& turn, actor_erasure& into);

}  // namespace posthorn::workflows
