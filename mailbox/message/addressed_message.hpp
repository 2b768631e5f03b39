// A message together with the address of the mailbox that it is for, as one envelope. Actors of a kind share an outbox, and a message
// that came through an exchange does not name its actor itself.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <string>
#include <string_view>

namespace posthorn {

struct addressed_message {
  std::string to;
  envelope_ptr message;
};

// The address has at most 65,535 octets.
[[nodiscard]] envelope_ptr with_address(std::string_view to, const envelope& message);
// `corrupted`: it has none.
[[nodiscard]] result<addressed_message> take_address(const envelope& addressed);

}  // namespace posthorn
