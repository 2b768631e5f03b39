// Explains to people why `posthorn` does not understand their command line: which word is wrong, what may have been meant,
// and where the right ones are listed.
#pragma once

#include "base/closest_word.hpp"

#include <string>

namespace CLI {
class App;
class ParseError;
}  // namespace CLI

namespace posthorn {

// One line, with its end. `app` has tried to parse the command line, and failed with `failure`.
[[nodiscard]] std::string usage_error(const CLI::App& app, const CLI::ParseError& failure);

}  // namespace posthorn
