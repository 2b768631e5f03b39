// Where a command gets a password from: a terminal, where nobody sees it, or a line of standard input.
//
// Threads   the main one. While a terminal is asked, signals that end the process give it its echo back first.
#pragma once

#include "base/result.hpp"

#include <string>

namespace posthorn {

// Somebody can be asked.
[[nodiscard]] bool has_somebody_to_ask();

// "Password for carol: ". Only with `has_somebody_to_ask`.
[[nodiscard]] result<std::string> ask_for_password(const std::string& question);

// On a terminal it is asked for twice, because nobody sees what is typed.
[[nodiscard]] result<std::string> new_password(const std::string& user);

}  // namespace posthorn
