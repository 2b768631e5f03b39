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
  // How often the message was delivered and requeued, whether or not the delivery failed. For a dead letter
  // that was never requeued here, this is its failure count from elsewhere.
  std::uint16_t returns = 0;
  // The delivery waits until the next batch, which records it as delivered, has been written or has failed.
  bool waits_for_note = false;
  std::int64_t expires_at = 0;  // in milliseconds, by this node's clock for durations; 0 if it never expires
};

}  // namespace posthorn
