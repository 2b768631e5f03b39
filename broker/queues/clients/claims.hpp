// The consumers that an earlier leader of a queue or stream had, as the proxies of their nodes remember them.
//
// The first message to a leader-side port is `take_over`, with the claims of all nodes that replied in time.
// Until then its mailbox does nothing, and does not even expire messages. A node that replies later sends its
// own `take_over`, in which no consumer has unacked messages.
#pragma once

#include "broker/messages.hpp"

#include <vector>

namespace posthorn {

struct claims {
  struct holder {
    // The consumer's original request, with its remaining credit. It gets no second reply. A stream reader
    // names the offset after the last one that it was sent. If the queue now rejects the consumer, it gets
    // `consumer_cancelled`.
    consume as;
    bool consumes = true;  // false if it was cancelled, or has only used basic.get
    std::vector<sequence_range> held{};
  };
  // In the order in which they first subscribed. Among single active consumers, one with unacked messages
  // stays the active one.
  std::vector<holder> holders;
  // Final acks, rejects and modifications that may not be committed yet. Each applies to messages that no
  // consumer holds, regardless of which consumer sent it.
  std::vector<held_answer> answers;
};

}  // namespace posthorn
