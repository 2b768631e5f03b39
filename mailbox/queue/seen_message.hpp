// The values that a mailbox returns to an operator who browses or removes its messages.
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
  held,     // delivered to a consumer, and unacked
  delayed,  // it failed, and waits for its next try
  dead,     // a dead letter that no queue has accepted yet
};

struct seen_message {
  sequence at{};
  envelope_ptr message;
  message_state state = message_state::ready;
  consumer_id holder{};
  std::uint16_t failures = 0;  // deliveries that failed in this mailbox
  bool redelivered = false;
  std::int64_t came_at = 0;     // arrival time in milliseconds, set by the mailbox's actor; 0 if unknown
  std::int64_t expires_at = 0;  // 0 if it never expires

  // Returns true if an operator may remove the message.
  [[nodiscard]] bool waits() const noexcept {
    return state == message_state::ready || state == message_state::delayed;
  }
};

struct message_page {
  std::vector<seen_message> messages;  // in the order of their sequences; may be empty, although more follow
  std::optional<sequence> next{};      // start of the next page; nullopt on the last page
};

struct taken_messages {
  sequence_set sequences{};
  std::uint64_t count = 0, size = 0;  // bytes of bodies
};

}  // namespace posthorn
