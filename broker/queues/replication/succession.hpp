// When a Raft group adopts a queue, every node gives the queue a new port, and the old one retires. The
// phases on the queue's owner node are:
//
//   none       it works as usual, for the clients that still refer to it
//   announced  it stops delivering, and accepts the last acks and publishes
//   due        consumers and new messages are forwarded to the successor; the actor writes all that it has
//   over       the store contains everything, and nothing writes to the mailbox any more
//
// On other nodes, the old port's outbox accepts nothing new from `due` on, and is `over` when it has
// delivered the rest. cluster/adoption/ decides on the first two steps, and the actor on the last.
//
// A queue may be paused before that. It then has no unacked delivery and makes none, so that its retirement
// requeues nothing.
//
// Threads   any, unless a function says otherwise.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

// Asks the queue to pause at its next moment without an unacked delivery.
void ask_for_pause(queue_port& queue);
// Withdraws that request, unless the queue has paused already.
[[nodiscard]] bool has_paused_in_time(queue_port& queue);
void end_pause(queue_port& queue);

// Makes `next` the successor of `old`. No snapshot may contain `next` yet.
void succeed(queue_port& old, const std::shared_ptr<queue_port>& next);
// Advances the retirement to this phase, unless it is already further, and wakes the actor.
void urge_retirement(queue_port& old, queue_port::retirement phase);
// Returns false, and leaves the message unchanged, if it is for the old actor or there is no successor.
[[nodiscard]] bool pass_to_successor(queue_port& old, queue_message& message);
// The actor calls this between two messages, when it has written everything. Returns false if messages are
// still in transit to it.
[[nodiscard]] bool end_retirement(queue_port& old);

}  // namespace posthorn
