// Packs a message and the address of its target mailbox into one envelope. This is needed because the actors
// of a kind share an outbox, and a message that was routed by an exchange does not name its actor.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <string>
#include <string_view>

namespace posthorn {

struct addressed_message {
  std::string to;
  envelope_ptr message;
};

// The address may be up to 65,535 bytes long.
[[nodiscard]] envelope_ptr with_address(std::string_view to, const envelope& message);
// Returns `corrupted` if the envelope contains no address.
[[nodiscard]] result<addressed_message> take_address(const envelope& addressed);

}  // namespace posthorn
