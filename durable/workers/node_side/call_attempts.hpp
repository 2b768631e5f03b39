// Carries the attempts of one queue of an activity as `call` tasks (docs/internals/worker-protocol.md).
//
// Threads   the actor's.
#pragma once

#include "durable/activities/remote_calls.hpp"
#include "durable/turns/remote_turns.hpp"

namespace posthorn::workers {

[[nodiscard]] std::unique_ptr<remote_calls> make_call_attempts(const remote_context& context);

}  // namespace posthorn::workers
