// Tells the commands that store services what only the node knows.
//
// Threads   the catalog's actor.
#pragma once

#include "access/access_registry.hpp"

namespace posthorn {

struct node_context;

// Sets the `host` of a command that has one.
void set_service_host(const node_context& node, access_command& command);

}  // namespace posthorn
