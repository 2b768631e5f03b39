// posthorn definitions import: uploads a file to a node, shows the progress, and prints the result.
#pragma once

#include "cli/command.hpp"

#include <optional>
#include <string>

namespace posthorn {

// The file "-" is standard input. With `lists_each`, every object of the file gets a line.
exit_code send_definitions(const command_context& context, const std::string& file,
                           const std::optional<std::string>& vhost, bool lists_each);

}  // namespace posthorn
