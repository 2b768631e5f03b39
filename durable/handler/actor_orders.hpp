// Follows the orders of the node to one actor: see durable/kinds/actor_command.hpp.
//
// Invariant   An order needs no admission, and runs no handler. One that waits for a worker changes nothing, and is
//             repeated.
// Threads     the actor's.
#pragma once

#include "durable/handler/actor_instance.hpp"

namespace posthorn::handling {

// `checker` is null if nothing can wait for the actor.
answer take_order(actor_instance& actor, const order_text& order, request asked, const wait_checker* checker);
// The part of `take_order` for `refresh`, `put`, `migrate` and `republish`.
answer take_state_order(actor_instance& actor, order_text::verb what, const request& asked);

}  // namespace posthorn::handling
