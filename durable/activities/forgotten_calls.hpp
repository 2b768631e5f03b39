// Ends the calls that the queue of an activity stores beside its mailbox, before an operator's command erases them.
// These calls have a call limit, or belong to AMQP workers.
//
// Threads   the handler's.
#pragma once

namespace posthorn {

class raw_turn;

// Takes a page of the calls out of their limits, fails their callers, and erases them. Returns true if more may be left.
[[nodiscard]] bool release_stored_calls(raw_turn& turn);

}  // namespace posthorn
