// One message that a mailbox hands to a consumer.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <cstdint>

namespace posthorn {

struct delivery {
  consumer_id to{};
  sequence at{};
  envelope_ptr message;
  bool redelivered = false;
  std::uint16_t attempts = 0;  // deliveries that failed before this one
  // How often it was taken and came back, failed or not; a dead letter that never did here has the count of failures
  // elsewhere.
  std::uint16_t returns = 0;
  // Its consumer may have it as soon as the next batch is written, or could not be: it tells that this one is handed out.
  bool waits_for_note = false;
};

}  // namespace posthorn
