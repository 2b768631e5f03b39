// The mailbox of a durable actor: messages come in as into a queue, and the actor's turns take them, where a queue has
// consumers. It stands behind the same port as a queue (broker/queues/queue_port.hpp), and receives the same messages.
//
// Owns      the mailbox and the turn_runner, which stand in its port and outlive the actor.
// Started   by the supervisor of its kind, when the registry of actors wakes it.
// Receives  what a queue's actor does. Who asks to consume, to get or to delete is refused.
// Sends     write_batch      to the journal, one at a time: what the turns have changed, with what they sent to others
// Stops     when it has finished, falls asleep or its lead is over; and with each turn that fails, to be started anew.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

class message_handler;

// `port` outlives it. `pause` is how long the next turn waits after one that failed.
[[nodiscard]] std::unique_ptr<mailbox_logic> make_actor_mailbox(queue_port& port,
                                                                const recovered_mailbox& recovered,
                                                                const backoff& pause,
                                                                std::unique_ptr<message_handler> handler);

}  // namespace posthorn
