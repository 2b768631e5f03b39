// Adds one verb to a group of commands, together with the value that its options fill.
#pragma once

#include "cli/command.hpp"

#include <CLI/CLI.hpp>

#include <memory>
#include <utility>

namespace posthorn {

template <class Options>
std::pair<CLI::App*, Options*> add_verb(CLI::App& group, command_context& context, const char* name,
                                        const char* help,
                                        exit_code (*run)(const command_context&, const Options&)) {
  auto* const command = group.add_subcommand(name, help);
  const auto options = std::make_shared<Options>();
  command->fallthrough();
  command->callback([&context, command, options, run] {
    // CLI11 has already run the callback of a verb below this one.
    if (!command->get_subcommands().empty()) return;
    context.action = [&context, options, run] { return run(context, *options); };
  });
  return {command, options.get()};
}

}  // namespace posthorn
