// Says who has sent a message to a run. The text is stored, and is only for operators: a client can claim to be an actor.
//
// Threads   the handler's.
#pragma once

#include <string>

namespace posthorn {
class raw_turn;
}

namespace posthorn::workflows {

// A sender is one of these letters and a name. The name of a client is that of its user, or empty.
inline constexpr char actor_sender = 'a', exchange_sender = 'x', client_sender = 'c';

[[nodiscard]] std::string sender_of_message(const raw_turn& turn);

}  // namespace posthorn::workflows
