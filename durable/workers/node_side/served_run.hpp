// Runs the turns of one run whose code is in workers. It chooses the release, parks the messages that wait for a worker,
// and retries a stopped run when the workers change.
//
// Threads   the actor's.
#pragma once

#include "durable/turns/remote_turns.hpp"

namespace posthorn::workers {

[[nodiscard]] std::unique_ptr<remote_turns> make_served_run(const remote_context& context);

}  // namespace posthorn::workers
