// Keeps the logic of a led port within its lead. When that is over, the store changes under the mailbox: so the logic hears of
// it before any message that still waits, and also in the middle of a handler that reads from the store.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <functional>
#include <memory>

namespace posthorn {

// `make` is called once, by the port's first actor, so that it may take its time to read the store.
[[nodiscard]] std::unique_ptr<mailbox_logic> within_lead(
    queue_port& port, std::function<std::unique_ptr<mailbox_logic>()> make);

}  // namespace posthorn
