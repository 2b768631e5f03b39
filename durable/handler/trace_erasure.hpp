// Erases the recorded replies and the dead letters of an actor that is forgotten.
//
// The turn that forgets the actor empties a first batch of replies. If more is left to do, it stores an entry and a timer.
// The timer repeats until the rest is erased, so a crash or a change of leader only delays that.
#pragma once

#include "durable/handler/actor_instance.hpp"

namespace posthorn::handling {

void begin_erasing_traces(actor_instance& actor, const request& asked, sequence last_message);
answer erase_traces(actor_instance& actor, const request& asked);
answer end_erasing_traces(actor_instance& actor, const request& asked, std::string_view id);
[[nodiscard]] bool has_traces_to_erase(const actor_instance& actor);
void set_traces_timer(const actor_instance& actor, outgoing& sent, std::int64_t due);
// Marks a dead letter of the fresh actor, so that the erasure leaves it.
void spare_new_letter(const actor_instance& actor, dead_letter& dead);

}  // namespace posthorn::handling
