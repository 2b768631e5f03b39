// The commands that move messages, empty or delete queues into the trash (`bin`), and undo that.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

// Adds send-back, move, park and empty to `messages`, and the groups `moves` and `bin` to the program.
void add_moves(CLI::App& app, CLI::App& messages, command_context& context);

}  // namespace posthorn
