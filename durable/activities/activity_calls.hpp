// The queue of an activity: a durable actor whose messages are calls.
//
// A call's attempt runs on a thread or in a worker while its message stays in the mailbox. Then a short turn acknowledges
// the message and sends the result, or fails so that the mailbox retries it. Calls end in any order, so a slow one occupies
// only its thread. durable/calls/call.hpp decides about the attempts.
//
// A cancellation overtakes the waiting calls by its priority. Its turn stores it, and the call is dropped when it reaches
// the front of the mailbox.
//
// Threads   the actor's.
#pragma once

#include "durable/activities/activity_threads.hpp"
#include "durable/handler/durable_actor.hpp"

namespace posthorn {

// Without `threads`, the attempts run in workers if the kind has them. On a test node, they run on the actor's thread.
[[nodiscard]] std::unique_ptr<message_handler> make_activity_queue(actor_parts parts,
                                                                   std::shared_ptr<activity_threads> threads);

}  // namespace posthorn
