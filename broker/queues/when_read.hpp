// The logic of a queue that the start has left unread (unread_queues.hpp). Its messages wait until the queue is read, and then go
// to the logic that `make` gives. A damaged queue refuses everything but its deletion.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

using logic_maker = std::unique_ptr<mailbox_logic> (*)(queue_port&, const recovered_mailbox&);

[[nodiscard]] std::unique_ptr<mailbox_logic> when_read(queue_port& port, const recovered_mailbox& known,
                                                       logic_maker make);

}  // namespace posthorn
