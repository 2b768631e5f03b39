// The commands by which an operator moves messages, empties and deletes queues into the bin, and undoes that.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

// Adds send-back, move, park and empty to `messages`, and the groups `moves` and `bin` to the program.
void add_moves(CLI::App& app, CLI::App& messages, command_context& context);

}  // namespace posthorn
