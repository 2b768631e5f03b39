// A password as it comes in, from a file or on standard input: what an editor or Windows put around it is no part of it.
//
// Threads   pure functions, but for what they read.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <istream>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// No password is as long. A wrong path may name any file.
inline constexpr std::size_t password_size_max = std::size_t{64} << 10U;

// Why nobody could log in with this text: "it is empty". Nothing: it can be a password.
[[nodiscard]] std::optional<std::string> password_fault(std::string_view text);

// The password in a file's content, without byte order mark and without the line ends after it. Text in UTF-16 is
// known by its mark.
[[nodiscard]] result<std::string> password_from(std::string_view bytes);

// The first line that comes in, read and checked in the same way. What follows it is left to others.
[[nodiscard]] result<std::string> password_in_line(std::istream& from);

}  // namespace posthorn
