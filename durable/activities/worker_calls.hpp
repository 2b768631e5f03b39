// An activity whose calls are served by external workers: AMQP consumers of a quorum queue with the activity's name.
//
// The activity's actors stand between callers and workers. They publish each attempt as JSON, keep the call in a map
// until a worker has replied, and apply the decisions of durable/calls/call.hpp. So the caller gets one result or one
// failure, in its own format, however often a worker replies. The queue's dead letters go to the actor "NAME/0",
// which reports each to the actor that published it.
//
// A cancellation recalls the attempts from the queue (broker/queues/dead_letters/recalled_requests.hpp). It is confirmed when the
// queue has none left, and the last attempt was removed or has ended.
//
// A heartbeat is a reply that leaves its attempt open. The answer to it tells the worker whether to go on.
//
// Threads   the handlers'.
#pragma once

#include "durable/kinds/actor_kind.hpp"

#include <capnp/schema.h>

namespace posthorn::workflows {

// Sets the kind's `worker_queue`, and adds the handlers for replies and cancellations. Returns the handler for
// requests. The timeout and the retry policy are those that the kind has now.
[[nodiscard]] actor_kind::handler serve_by_workers(actor_kind& kind, capnp::StructSchema request,
                                                   capnp::StructSchema result);

}  // namespace posthorn::workflows
