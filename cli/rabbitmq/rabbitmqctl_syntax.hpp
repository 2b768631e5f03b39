// Accepts the syntax of RabbitMQ's tools, which operators and scripts already use. Most commands are
// translated into Posthorn's before the command line is parsed. The list commands are separate, hidden
// commands (rabbitmqctl_lists.cpp).
//
// Threads   pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Nothing after `--` is an option. This replaces `--` with the flag `end_of_options`, which does nothing, and
// marks later words that begin with a dash, so that no later step takes them for options.
inline constexpr std::string_view end_of_options = "--end-of-options";
[[nodiscard]] std::vector<std::string> with_literals_marked(std::vector<std::string> arguments);
[[nodiscard]] std::string without_literal_marks(std::string text);

// `posthorn set_permissions -p / anna ".*" ".*" ".*"` becomes
// `posthorn permissions set --vhost / anna ".*" ".*" ".*"`. Other commands are returned unchanged.
[[nodiscard]] std::vector<std::string> in_own_words(std::vector<std::string> arguments);

// The program may be invoked under the name of a RabbitMQ tool, which changes the meaning of some options, as
// in `rabbitmqadmin -H HOST -P PORT -u USER -p PASSWORD -V VHOST …`.
[[nodiscard]] std::vector<std::string> arguments_of(std::string_view program,
                                                    std::vector<std::string> arguments);
// Returns the exit code that scripts expect from the RabbitMQ tool `program`. `arguments` are as they were
// typed, and `why` is the command's error message.
[[nodiscard]] int exit_code_of(std::string_view program, const std::vector<std::string>& arguments, int ours,
                               std::string_view why);

// Returns the commands that `in_own_words` knows, so that a typo in one of them can be recognized.
[[nodiscard]] std::vector<std::string> translated_words();

// Explains why this RabbitMQ command does not exist here, and what to use instead. Returns an empty string if
// there is no advice.
[[nodiscard]] std::string advice_about(const std::string& word);

}  // namespace posthorn
