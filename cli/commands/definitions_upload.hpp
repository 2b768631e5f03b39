// posthorn definitions import: sends a file to a node, shows how far the node is with it, and tells what became of it.
#pragma once

#include "cli/command.hpp"

#include <optional>
#include <string>

namespace posthorn {

// The file "-" is standard input. With `lists_each`, every object of the file gets a line.
exit_code send_definitions(const command_context& context, const std::string& file,
                           const std::optional<std::string>& vhost, bool lists_each);

}  // namespace posthorn
