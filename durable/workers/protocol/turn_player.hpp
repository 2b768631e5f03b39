// Plays the result of a worker into a turn.
//
// Threads   the handler's.
// Errors    `invalid_value` rejects the message. Any other `turn_error`, and `invalid_item`, fail the turn.
#pragma once

#include "durable/workers/protocol/item.hpp"

namespace posthorn {
class raw_turn;
}

namespace posthorn::workers {

// Applies the effects, the reply and the state of a result whose verdict is "done".
void play_turn(const item& outcome, raw_turn& turn);

}  // namespace posthorn::workers
