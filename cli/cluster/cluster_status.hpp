// posthorn cluster status and posthorn cluster forget.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

// The text is the same on every node of a calm cluster. Ends with 1 if there is no majority.
exit_code print_cluster_status(const command_context& context);
// Adds both to the group `cluster`.
void add_cluster_status(CLI::App& group, command_context& context);

}  // namespace posthorn
