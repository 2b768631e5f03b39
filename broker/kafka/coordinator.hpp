// The actor of one coordinator: it runs the consumer groups and transactions whose ids hash to it, and stores
// them as records.
//
// Owns      the groups, transactions and open calls. They are in its port, so a killed actor's successor goes on.
// Started   with the node, or when this node becomes its leader. It restarts all session timers, and rebalances
//           only the groups that were rebalancing.
// Receives  call_mailbox  from `call_coordinator` -> the answer, once all earlier changes are durable, and only
//                                                    under the lease. A heartbeat does not wait for the disk
//           call_mailbox  from `call_transactions` and `send_step` -> the same
//           all requests and publishes of AMQP    -> a refusal
// Sends     write_batch   to the journal, one at a time
//           steps         to the participants of transactions, under the same conditions as an answer
// Stops     with its virtual host, or at the end of the leader term.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn::kafka {

// Returns a `salvageable_logic`. `port` outlives it.
[[nodiscard]] std::unique_ptr<mailbox_logic> make_coordinator_logic(queue_port& port,
                                                                    const recovered_mailbox&);

}  // namespace posthorn::kafka
