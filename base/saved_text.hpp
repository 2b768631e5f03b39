// A file of text as people save it: in UTF-8 with or without a byte order mark, or in UTF-16 or UTF-32, as PowerShell and
// some editors write it. Whoever reads such a file works with the UTF-8 that this makes of it.
//
// Threads   a pure function.
#pragma once

#include "base/result.hpp"

#include <string>
#include <string_view>

namespace posthorn {

// Refuses octets that are no text in any of these, with the line and what to do.
[[nodiscard]] result<std::string> saved_text(std::string_view octets);
// Returns true if the text has a byte order mark, or looks like UTF-16. It reads only the first bytes.
[[nodiscard]] bool needs_conversion(std::string_view bytes);

}  // namespace posthorn
