// When a journal group adopts a queue, every node gives the queue a new port, and the old one retires. On the queue's home:
//
//   none       it works as ever, for the clients that still have it
//   announced  it hands out nothing more, and takes the last answers and publishes
//   due        consumers are sent to the successor, and so is all that still comes; the actor writes all that it has
//   over       the store has everything, and nobody writes there any more
//
// On other nodes, the old port's outbox takes nothing new once it is due, and is over when it has delivered the rest.
// cluster/adoption/ decides on the first two steps, and the actor on the last.
//
// Threads   any, unless a function says otherwise.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

// No snapshot has `next` yet.
void succeed(queue_port& old, const std::shared_ptr<queue_port>& next);
// Moves the retirement on to this phase, unless it is further, and has the actor look at it.
void urge_retirement(queue_port& old, queue_port::retirement phase);
// False: the message is for the old actor, or there is no successor; it is left as it was.
[[nodiscard]] bool pass_to_successor(queue_port& old, queue_message& message);
// The actor calls this between two messages, when it has written all. False: something is still on its way to it.
[[nodiscard]] bool end_retirement(queue_port& old);

}  // namespace posthorn
