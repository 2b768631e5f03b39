// Gives the messages of one actor to workers, and plays their results into its turns.
//
// A task is a prediction of the next turns. A result counts only while its grant is current, and only for the message
// that the actor takes next. Whatever else the actor takes ends the grant.
//
// Threads   the actor's.
#pragma once

#include "durable/turns/remote_turns.hpp"

namespace posthorn::workers {

[[nodiscard]] std::unique_ptr<remote_turns> make_served_actor(const remote_context& context);

}  // namespace posthorn::workers
