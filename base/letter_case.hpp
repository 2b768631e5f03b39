// Helpers for HTTP header values: ASCII letters compare case-insensitively, and surrounding blanks are
// ignored.
//
// Threads   pure functions.
#pragma once

#include <algorithm>
#include <string_view>

namespace posthorn::http {

[[nodiscard]] constexpr char lower(char c) noexcept {
  return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
}
[[nodiscard]] constexpr bool is_same_letter(char a, char b) noexcept { return lower(a) == lower(b); }
[[nodiscard]] constexpr bool is_same(std::string_view a, std::string_view b) noexcept {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), is_same_letter);
}

[[nodiscard]] constexpr bool is_blank(char c) noexcept { return c == ' ' || c == '\t'; }
[[nodiscard]] constexpr std::string_view trimmed(std::string_view text) noexcept {
  while (!text.empty() && is_blank(text.front())) text.remove_prefix(1);
  while (!text.empty() && is_blank(text.back())) text.remove_suffix(1);
  return text;
}

}  // namespace posthorn::http
