// Confines the logic of a leader-side port to its leader term. When the term ends, the store changes
// underneath the mailbox, so the logic is notified before any waiting message, and even in the middle of a
// handler that reads from the store.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <functional>
#include <memory>

namespace posthorn {

// `make` is called once, by the port's first actor, so it may take time to read the store.
[[nodiscard]] std::unique_ptr<mailbox_logic> within_lead(
    queue_port& port, std::function<std::unique_ptr<mailbox_logic>()> make);

}  // namespace posthorn
