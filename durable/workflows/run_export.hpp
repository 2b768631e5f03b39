// The query by which a run exports its history in pages.
//
// Threads   any, before the kind is added.
#pragma once

#include "durable/kinds/actor_kind.hpp"

namespace posthorn::workflows {

// Adds the handler of `requests::history_type`.
void add_history_query(actor_kind& kind);

}  // namespace posthorn::workflows
