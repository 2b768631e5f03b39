// Rebuilds the logic behind a port from the store after one of its handlers has thrown. The port stays, so no other actor and no
// snapshot notices. Queues, streams, exchanges, outboxes and durable actors, with and without replicas, all go this way.
//
//   working --a handler throws--> failed --the batch under way is answered--> reading --all is counted--> replaying --> working
//   failed --ten failures in a row, or damage in the store--> stopped --an operator's restart--> failed
//
// At the failure, the bookkeeping about clients is saved (salvaged_state.hpp) and the exception ends the actor, so that its
// supervisor counts and reports it. The successor reads the store. Messages that come meanwhile wait in order, behind a
// `take_over` with the saved consumers. A stopped mailbox rejects everything but its deletion, and keeps its stored messages.
//
// Limits    the waiting messages are bounded like those in the inbox: by the node's budget for publishes.
#pragma once

#include "broker/queues/loading/mailbox_scan.hpp"
#include "broker/queues/queue_port.hpp"

#include <functional>
#include <memory>

namespace posthorn {

using logic_rebuilder = std::function<std::unique_ptr<mailbox_logic>(queue_port&, const stored_content&)>;

// `first`, and every logic that `make` returns, must be a `salvageable_logic`.
[[nodiscard]] std::unique_ptr<mailbox_logic> rebuilt_after_failure(queue_port& port,
                                                                   std::unique_ptr<mailbox_logic> first,
                                                                   logic_rebuilder make);

}  // namespace posthorn
