// Octets that came from outside, as text that others can read. Names, arguments and routing keys of AMQP may hold any
// octets, but JSON, Prometheus and terminals want UTF-8: whatever leaves the node as text goes through one of these.
//
//   where it goes                                function
//   JSON                                         json_text (base/json_text.hpp), which is given the whole value
//   a line of the log, of a table or a message   one_line
//   the value of a metric's label                label_text
//   a header of HTTP                             header_text
//
// An octet that belongs to no character is shown as \xFF, in capitals, so that two names that differ stay different.
//
// Threads   pure functions.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace posthorn {

// How many octets the character at the beginning takes, from 1 to 4. 0: it is none, or is cut off, or `text` is empty.
[[nodiscard]] std::size_t character_size(std::string_view text) noexcept;
// Well-formed by Unicode's table 3-7: no overlong forms, no surrogates, nothing beyond U+10FFFF.
[[nodiscard]] bool is_utf8(std::string_view text) noexcept;
// At most so many octets, and no part of a character. Octets that are no UTF-8 are cut anywhere.
[[nodiscard]] std::string_view cut_between_characters(std::string_view text, std::size_t size_max) noexcept;

// The position of an octet in words: "line 3, column 7", counted in characters.
[[nodiscard]] std::string position_in(std::string_view text, std::size_t at);

// Text that is UTF-8 stays as it is.
[[nodiscard]] std::string utf8_text(std::string_view octets);

// The same, with a '?' for each character that would end the line, move the cursor, or turn the direction of writing.
[[nodiscard]] std::string one_line(std::string_view octets);

// A name in the text of an error: 'orders'.
[[nodiscard]] inline std::string in_quotes(std::string_view name) { return "'" + std::string{name} + "'"; }

// The text between the quotes of a label in Prometheus' format. Different names give different labels: where a
// name itself contains an escape such as \xFF, its backslash is shown as \x5C.
[[nodiscard]] std::string label_text(std::string_view octets);

// ASCII without quotes and backslashes, so that it may stand between quotes, too; '?' for all else.
[[nodiscard]] std::string header_text(std::string_view octets);

}  // namespace posthorn
