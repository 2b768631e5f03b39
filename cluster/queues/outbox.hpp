// The actor of an outbox: messages for a mailbox of another node, which became durable here together with the batch of their
// sender. They wait in the store, and go on in parcels, one parcel at a time (ADR 16).
//
//   idle --send_next--> sent --on_receipt--> erasing --journal_written--> idle
//                         |----nothing was taken, or the node is down--> resting --tick--> idle
//
// Owns      the sequences of the messages that wait. It holds no message in memory but those of one parcel.
// Started   by the supervisor of the proxy port, with the first message.
// Receives  arrived            from the journal; an empty one from the courier, which has a receipt for it
//           queue_removed_now  from the virtual host: its messages are erased with the queue
// Sends     parcels            by the courier
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn::cluster {

class outbox_relay;

[[nodiscard]] std::unique_ptr<mailbox_logic> make_outbox(queue_port& port, const recovered_mailbox& recovered,
                                                         outbox_relay& by);

}  // namespace posthorn::cluster
