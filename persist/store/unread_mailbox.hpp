// A large store reads no queue messages at startup. This is the state of such a queue while `store::read_on`
// counts and checks its messages, slice by slice, and finds what a full startup would have cleaned up.
//
// Ownership   a plain value. Meanwhile, only the reader may write to the mailbox at sequences up to `last`.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/past_deliveries.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"

#include <vector>

namespace posthorn {

struct unread_mailbox {
  mailbox_id id{};
  recovered_mailbox found;  // the result of the startup, plus the messages read so far
  sequence last{};          // later messages have arrived since the start
  sequence next{};          // the next slice begins here
  // The messages of `found.deliveries` that still exist.
  std::vector<past_deliveries::returned_message> returned{};
  bool is_read = false;
  // Only a large stream has these: the stored spans that are not counted yet, the last one first, and new
  // spans for the messages that had to be read.
  std::vector<stream_segment> spans{}, missing_spans{};
};

}  // namespace posthorn
