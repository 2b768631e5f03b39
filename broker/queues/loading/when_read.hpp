// The logic of a queue that was left unread at startup (unread_queues.hpp). Messages for it wait until the
// queue is read, and then go to the logic that `make` returns. A damaged queue rejects everything but its
// deletion.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

using logic_maker = std::unique_ptr<mailbox_logic> (*)(queue_port&, const recovered_mailbox&);

[[nodiscard]] std::unique_ptr<mailbox_logic> when_read(queue_port& port, const recovered_mailbox& known,
                                                       logic_maker make);

}  // namespace posthorn
