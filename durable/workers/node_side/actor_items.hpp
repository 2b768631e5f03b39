// Builds the tasks of actors, and the answers to their reads of maps: docs/internals/worker-protocol.md.
//
// Threads   the actor's.
#pragma once

#include "durable/workers/node_side/task_channel.hpp"

namespace posthorn::workers {

// Returns why no worker can take the message, or an empty text.
[[nodiscard]] std::string why_too_large(const envelope& message);
// Also sets the lowest version that the task's worker must have.
[[nodiscard]] item task_with_state(const task_channel& channel, task_spec& spec, std::string_view what);
// Submits a task with the actor's state and these messages.
[[nodiscard]] grant_id submit_with_state(task_channel& channel, task_spec spec, std::string_view what,
                                         std::span<const turn_request> requests);
// Throws `invalid_item`.
void read_map(const remote_context& actor, const fields& read, item& value);
// Submits an `index` task that checks another state than the actor's.
[[nodiscard]] grant_id submit_check(task_channel& channel, task_spec spec, const actor_state& candidate);

}  // namespace posthorn::workers
