// posthorn cluster recover: a queue goes on from one replica.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

void add_cluster_recover(CLI::App& group, command_context& context);

}  // namespace posthorn
