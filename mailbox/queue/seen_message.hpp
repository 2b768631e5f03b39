// The values that a mailbox gives to an operator who looks into it, or takes messages out of it.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <cstdint>
#include <optional>
#include <vector>

namespace posthorn {

enum class message_state : std::uint8_t {
  ready,
  held,     // a consumer has it
  delayed,  // it failed, and waits for its next try
  dead,     // it is a dead letter that no queue takes yet
};

struct seen_message {
  sequence at{};
  envelope_ptr message;
  message_state state = message_state::ready;
  consumer_id holder{};
  std::uint16_t failures = 0;  // deliveries that failed in this mailbox
  bool redelivered = false;
  std::int64_t came_at = 0;  // the mailbox's actor knows this, in milliseconds; 0: nobody does

  // An operator may take it out.
  [[nodiscard]] bool waits() const noexcept {
    return state == message_state::ready || state == message_state::delayed;
  }
};

struct message_page {
  std::vector<seen_message> messages;  // in the order of their sequences; may be empty, although more follow
  std::optional<sequence> next{};      // the next page begins here; nothing: this was the last
};

struct taken_messages {
  sequence_set sequences{};
  std::uint64_t count = 0, size = 0;  // bytes of bodies
};

}  // namespace posthorn
