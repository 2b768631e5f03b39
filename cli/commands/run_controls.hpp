// The verbs start, update, reset and export of `posthorn workflows`.
#pragma once

#include "cli/command.hpp"

#include <string>

namespace CLI {
class Option;
}

namespace posthorn {

// Adds the argument RUN, which must be KIND/ID.
CLI::Option* add_run_argument(CLI::App& verb, std::string& name);
void add_run_controls(CLI::App& group, command_context& context);

}  // namespace posthorn
