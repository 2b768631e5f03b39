// Reads the value of a header that is a structured String (RFC 8941, section 3.3.3).
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// Returns the text without its quotes and escapes, or nullopt if the value is not such a string.
[[nodiscard]] inline std::optional<std::string> structured_string_in(std::string_view value) {
  if (value.size() < 2 || value.front() != '"' || value.back() != '"') return std::nullopt;
  std::string out;
  bool is_escaped = false;
  for (const char c : value.substr(1, value.size() - 2)) {
    const bool needs_escape = c == '"' || c == '\\';
    if (c < ' ' || c > '~' || (is_escaped ? !needs_escape : c == '"')) return std::nullopt;
    is_escaped = !is_escaped && c == '\\';
    if (!is_escaped) out += c;
  }
  return is_escaped ? std::nullopt : std::optional{std::move(out)};
}

}  // namespace posthorn::http
