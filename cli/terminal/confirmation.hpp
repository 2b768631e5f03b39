// Asks a yes-or-no question on the controlling terminal, so that standard input can be a pipe.
#pragma once

#include "base/result.hpp"

#include <string>

namespace posthorn {

// Refuses unless the answer is yes. Without a terminal, the error names --yes.
[[nodiscard]] result<void> confirm_on_terminal(const std::string& question);

}  // namespace posthorn
