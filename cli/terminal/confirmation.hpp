// Asks a yes-or-no question. Every command that asks does it here.
#pragma once

#include "base/result.hpp"

#include <string>

namespace posthorn {

// Refuses unless the answer is yes. If standard input is no terminal, the controlling terminal is asked, so that a
// command can be the end of a pipe. Without one, the error repeats the question and names --yes.
[[nodiscard]] result<void> confirm_on_terminal(const std::string& question);

}  // namespace posthorn
