// Reads a file of text as people save it (base/saved_text.hpp). Plain UTF-8 is never in memory as a whole.
//
// Threads   blocks the caller.
#pragma once

#include "base/result.hpp"

#include <functional>
#include <iosfwd>
#include <string>
#include <string_view>

namespace posthorn {

// Calls `take` with pieces of any size, until it fails. Errors call the stream `name`.
[[nodiscard]] result<void> read_saved_text(std::istream& in, const std::string& name,
                                           const std::function<result<void>(std::string_view)>& take);

}  // namespace posthorn
