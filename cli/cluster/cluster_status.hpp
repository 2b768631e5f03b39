// posthorn cluster status and posthorn cluster forget.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

// The output is the same on every node of a stable cluster. The exit code is 1 if there is no majority.
exit_code print_cluster_status(const command_context& context);
// Adds both commands to the command group `cluster`.
void add_cluster_status(CLI::App& group, command_context& context);

}  // namespace posthorn
