// The messages in which an activity tells a run that a call was rejected, or that a cancelled call has ended.
//
// Threads   the handler's. Times are in milliseconds, by the wall clock.
#pragma once

#include "broker/interfaces/requests.hpp"
#include "durable/calls/call.hpp"
#include "durable/turns/turn.hpp"

namespace posthorn::calls {

// A run waits this long for a closing step, unless its activity has another limit.
inline constexpr std::chrono::milliseconds closing_time_limit = std::chrono::minutes{1};

// Returns when a run stops waiting for a call that it has cancelled. The activity is null if this node does not know it.
[[nodiscard]] std::int64_t end_of_wait(const node_context& node, const actor_kind* activity,
                                       std::int64_t cancelled_at);
// Returns the same in the turn of a cancellation, or `at_least` if that is later. Tells the run if it knows another time.
std::int64_t announce_end_of_wait(raw_turn& turn, const requests::options& cancellation,
                                  std::int64_t at_least = 0);
// `how` is `close` or `close_unknown`.
void confirm_cancellation(raw_turn& turn, const reply_address& run, decision::type how);
void reply_rejected(raw_turn& turn, const reply_address& caller, std::string_view why, const record& so_far,
                    raw_turn::reply_way way);
// An operator forgets the call's queue with this turn.
void reply_forgotten(raw_turn& turn, const reply_address& caller);

}  // namespace posthorn::calls
