// CAF's scheduler for a node: its actors take turns as fair_sharing.hpp says, and its timers count the time in which the
// machine sleeps.
//
// CAF's own stand still meanwhile (CLOCK_MONOTONIC), so that a message that is to come in an hour would come an hour and a
// night later. With this one, `delayed_send`, time limits of requests and `system.clock()` go by `time_since_boot`; what
// fell due during the sleep comes within a second after it.
//
// Ownership   the actor system's.
#pragma once

#include <caf/actor_system_config.hpp>

namespace posthorn {

// The systems made with this configuration have it.
void use_node_scheduler(caf::actor_system_config& config);

}  // namespace posthorn
