// The actor of an outbox, which stores messages for a mailbox on another node. They became durable here
// together with their sender's batch. They wait in the store and are forwarded in batches (*parcels*), one
// parcel at a time (ADR 16).
//
//   idle --send_next--> sent --on_receipt--> erasing --journal_written--> idle
//                         |----nothing was taken, or the node is down--> resting --tick--> idle
//
// Owns      the sequences of the waiting messages. Only one parcel and the outbox_cache are in memory.
// Started   by the supervisor of the proxy port, with the first message.
// Receives  arrived            from the journal; an empty one from the relay, when it has a receipt for it
//           queue_removed_now  from the virtual host: its messages are erased with the queue
// Sends     parcels            through the relay
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn::cluster {

class outbox_relay;

[[nodiscard]] std::unique_ptr<mailbox_logic> make_outbox(queue_port& port, const recovered_mailbox& recovered,
                                                         outbox_relay& by);

}  // namespace posthorn::cluster
