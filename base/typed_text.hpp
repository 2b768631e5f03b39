// Text as people type and copy it: what a web page or an editor made of its spaces, hyphens and quotes. How files are saved
// is the business of base/saved_text.hpp.
//
// Threads   pure functions.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// No-break spaces and all other odd ones become plain ones, characters that nobody sees go, and so do spaces and line
// ends around the text.
[[nodiscard]] std::string with_plain_spaces(std::string_view text);

// "administrator, monitoring" and "administrator monitoring" are two words.
[[nodiscard]] std::vector<std::string> words_of(std::string_view text);

// Tells of the first argument that was copied from a page that had changed its hyphens, quotes or spaces; empty if there
// is none.
[[nodiscard]] std::string slip_of_copying(std::span<const std::string> arguments);

// The text with its letters from a to z as capitals.
[[nodiscard]] std::string in_capitals(std::string_view text);

}  // namespace posthorn
