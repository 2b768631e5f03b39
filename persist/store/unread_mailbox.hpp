// The start of a large store reads no message of a queue. This is such a queue while `store::read_on` counts and checks its
// messages, slice by slice, and finds what the start would have cleared away.
//
// Ownership   a plain value. Nobody writes to the mailbox up to `last` meanwhile, except whoever reads it.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"

#include <vector>

namespace posthorn {

struct unread_mailbox {
  mailbox_id id{};
  recovered_mailbox found;  // as the start gave it, with the messages that are read by now
  sequence last{};          // messages behind this one have come since the start
  sequence next{};          // the next slice begins here
  // These messages of `found.deliveries` are still there.
  std::vector<past_deliveries::returned_message> returned{};
  bool is_read = false;
};

}  // namespace posthorn
