// Puts the hooks of a service around the code of its kinds, wherever that runs.
#pragma once

#include "durable/kinds/actor_kind.hpp"

namespace posthorn {

// The execution of a run calls the hooks of a workflow and its steps.
void add_hooks(actor_kind& kind, const std::shared_ptr<const std::vector<hook>>& hooks);

}  // namespace posthorn
