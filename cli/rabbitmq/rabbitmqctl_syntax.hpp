// The words of RabbitMQ's tools, which people's fingers and scripts know. Orders are said again in Posthorn's own words, before the
// command line is read; lists are commands of their own, that nobody needs to be shown (rabbitmqctl_lists.cpp).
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

// `posthorn set_permissions -p / anna ".*" ".*" ".*"` becomes `posthorn permissions set --vhost / anna ".*" ".*" ".*"`. What is none of
// RabbitMQ's words stays as it is.
[[nodiscard]] std::vector<std::string> in_own_words(std::vector<std::string> arguments);

// The program may be called by the name of one of theirs: `rabbitmqadmin -H HOST -P PORT -u USER -p PASSWORD -V VHOST …` has options
// that mean something else elsewhere.
[[nodiscard]] std::vector<std::string> arguments_of(std::string_view program,
                                                    std::vector<std::string> arguments);
// With what their scripts expect such a program to end.
// `arguments` are as they were typed, and `why` is the sentence with which the command failed.
[[nodiscard]] int exit_code_of(std::string_view program, const std::vector<std::string>& arguments, int ours,
                               std::string_view why);

// Returns the commands that `in_own_words` knows, so that a slip in one of them can be named.
[[nodiscard]] std::vector<std::string> translated_words();

// Why there is nothing of this name here, and what does the same; empty: there is nothing to say.
[[nodiscard]] std::string advice_about(const std::string& word);

}  // namespace posthorn
