// Octets in letters, as JSON and headers carry them.
//
// Threads   pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

[[nodiscard]] std::string base64_of(std::string_view octets);
// Nothing: it is none.
[[nodiscard]] std::optional<std::string> octets_of_base64(std::string_view text);

}  // namespace posthorn::http
