// The actor of a deleted queue or exchange may read its messages until it is notified of the deletion. The
// deleting transaction therefore leaves them in the store, and they are erased when the actor is done. After
// a crash in between, the next start finds them orphaned.
//
// Threads   any.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>
#include <vector>

namespace posthorn {

// Returns, in order, the mailboxes that these changes remove and whose actors may still read them. `before`
// still contains all of them.
[[nodiscard]] std::vector<mailbox_id> read_while_removed(const topology::changes& changes,
                                                         const topology& before);

// Tells the actor of its removal, and then erases all of its messages.
void remove_then_erase(const std::shared_ptr<queue_port>& port);

}  // namespace posthorn
