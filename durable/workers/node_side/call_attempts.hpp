// Runs the attempts of one queue of an activity as tasks of workers.
//
// Only a result or a timeout ends an attempt for its queue. If the task does not start, or its worker is lost, the
// queue decides about the call again. So the call uses up no attempt, and its limit and its release are checked anew.
//
// Threads   the actor's.
#pragma once

#include "durable/turns/remote_calls.hpp"
#include "durable/turns/remote_turns.hpp"

namespace posthorn::workers {

[[nodiscard]] std::unique_ptr<remote_calls> make_call_attempts(const remote_context& context);

}  // namespace posthorn::workers
