// A timer that a turn sets or cancels. The actor applies the change when the turn has succeeded.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/queue/delivery.hpp"

#include <cstdint>
#include <string>

namespace posthorn {

struct timer_change {
  std::string name;
  envelope_ptr message;     // null if the timer is cancelled
  std::int64_t due = 0;     // milliseconds since 1970
  std::int64_t period = 0;  // milliseconds; 0: once
};

// The message of a timer that is due.
struct due_timer {
  std::string timer;
  envelope_ptr message;
  std::int64_t due = 0;
  sequence behind{};  // the last message of the mailbox that is older
};

}  // namespace posthorn
