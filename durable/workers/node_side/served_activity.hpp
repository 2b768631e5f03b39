// An activity of a stored service. Its queues and stored calls are those of an activity in the node's program.
#pragma once

#include "durable/kinds/actor_kind.hpp"

namespace posthorn::workers {

// The kind must have `served`, its handler keys, its form, its rules and the numbers of `activity`. If it has a
// `worker_queue`, AMQP consumers serve its calls. Otherwise each attempt is a task for a worker.
void make_served_activity(actor_kind& kind);

}  // namespace posthorn::workers
