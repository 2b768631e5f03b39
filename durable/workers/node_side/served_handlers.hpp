// Makes a kind run its handlers in workers.
#pragma once

#include "durable/kinds/actor_kind.hpp"

namespace posthorn::workers {

// `kind.served` must be set, and so must the name and the options. This adds the handlers, forms, queries and indexes,
// the type and the printer of the state, and all that makes a workflow.
void add_served_handlers(actor_kind& kind);

}  // namespace posthorn::workers
