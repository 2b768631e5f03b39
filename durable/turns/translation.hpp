// Adapts a message to a kind in another language, in the sender's turn: see docs/services/languages.md.
//
// Threads   pure functions.
// Errors    `turn_error` if the message cannot be written as JSON.
#pragma once

#include "durable/turns/turn.hpp"

namespace posthorn {

struct translated_message {
  std::string type, json;
  [[nodiscard]] typed_message view() const {
    return {type, std::as_bytes(std::span{json}), body_format::json};
  }
};

enum class message_role : std::uint8_t {
  by_name,  // `TakeOne`, `takeOne` and `take_one` are the same message
  input,    // it starts a run or calls an activity, whatever its name
  reply,
};

// Returns nullopt if the message stays as it is. The receiver is null if this node lacks its kind.
[[nodiscard]] std::optional<translated_message> translate(const actor_kind& sender,
                                                          const actor_kind* receiver,
                                                          const typed_message& message, message_role role);

}  // namespace posthorn
