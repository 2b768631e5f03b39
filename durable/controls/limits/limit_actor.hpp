// The actor "posthorn.limit/NAME" runs a `limit_queue` on its state and its maps. It keeps nothing else in memory.
//
// Receives  the messages of durable/controls/limits/limit_messages.hpp, and its one reminder
// Sends     `offer_type` to the actor of a call
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::permits {

void add_limit_handlers(actor_kind& kind);
void apply_limit_definition(raw_turn& turn, const builtin_definition* next);

}  // namespace posthorn::permits
