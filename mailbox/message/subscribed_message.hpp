// Converts a published message into the one that a subscribed actor gets.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <string_view>

namespace posthorn {

// The copy is persistent, and has this type. Its publisher needs no permission on the actor, so it lacks all
// properties and headers that control a request.
[[nodiscard]] envelope_ptr subscribed_message(const envelope& published, std::string_view type);

}  // namespace posthorn
