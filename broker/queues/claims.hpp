// The consumers that an earlier leader of a queue or stream had, as the proxies of their nodes remember them.
//
// The first message of a led port is `take_over`, with the claims of all nodes that answered in time. Until then its mailbox
// does nothing, not even let messages expire. A node that comes later sends one of its own, in which nobody holds anything.
#pragma once

#include "broker/messages.hpp"

#include <vector>

namespace posthorn {

struct claims {
  struct holder {
    // This is the request by which it came, with the credit that is left; it is not answered again. A reader of a stream names
    // the offset behind the last one that it was sent. If the queue refuses it now, it gets `consumer_cancelled`.
    consume as;
    bool consumes = true;  // false: it was cancelled, or has only fetched
    std::vector<sequence_range> held{};
  };
  // They stand in the order in which they first came. Of single active consumers, one that holds messages stays the active one.
  std::vector<holder> holders;
  // These final answers may not be committed yet. Each counts for messages that nobody holds, whoever has given it.
  std::vector<held_answer> answers;
};

}  // namespace posthorn
