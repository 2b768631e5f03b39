// Builds the task for an attempt of an activity's call, and reads what its worker sends: docs/worker-protocol.md.
//
// Threads   the actor's.
#pragma once

#include "durable/activities/activity_calls.hpp"
#include "durable/workers/node_side/task_channel.hpp"

namespace posthorn::workers {

// These two return the call's own option, or else that of its activity, in milliseconds.
[[nodiscard]] std::int64_t timeout_of(const actor_kind& kind, const running_call& call);
[[nodiscard]] std::int64_t heartbeat_timeout_of(const actor_kind& kind, const running_call& call);

[[nodiscard]] item call_task_of(const task_channel& channel, const running_call& call);
// Throws `permanent_failure` for a rejection, `turn_error` for a failure, or `invalid_item`.
[[nodiscard]] activity_work::reply call_reply_in(const actor_kind& kind, const fields& result);
// Returns nullopt if the heartbeat keeps the progress. Throws `invalid_item`.
[[nodiscard]] std::optional<std::string_view> call_progress_in(const actor_kind& kind,
                                                               const fields& heartbeat);

}  // namespace posthorn::workers
