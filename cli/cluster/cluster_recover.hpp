// posthorn cluster recover: recovers a queue from a single replica.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

void add_cluster_recover(CLI::App& group, command_context& context);

}  // namespace posthorn
