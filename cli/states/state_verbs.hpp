// The verbs of `posthorn actors` for stored states: docs/reference/cli.md#stored-state.
#pragma once

#include "cli/command.hpp"

namespace posthorn {

void add_state_lists(CLI::App& actors, command_context& context);
void add_state_export(CLI::App& actors, command_context& context);
void add_state_import(CLI::App& actors, command_context& context);
void add_state_edit(CLI::App& actors, command_context& context);
void add_state_sweeps(CLI::App& actors, command_context& context);

}  // namespace posthorn
