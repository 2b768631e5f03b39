// Tells a JSON Web Token from a password, so that each goes only to the back ends that can check it.
#pragma once

#include <cstddef>
#include <string_view>

namespace posthorn {

inline constexpr std::size_t token_size_max = std::size_t{16} << 10U;

// Returns true if the text has two dots or more, and its first part may be a JSON object in Base64.
[[nodiscard]] constexpr bool looks_like_token(std::string_view text) noexcept {
  constexpr std::size_t header_size_min = 19;  // {"alg":"none"}
  const auto dot = text.find('.');
  if (dot < header_size_min || dot == text.rfind('.')) return false;
  // These encode a brace that is followed by a quote, a space, LF or CR.
  const auto start = text.substr(0, 3);
  return start == "eyJ" || start == "eyA" || start == "ewo" || start == "ew0";
}

}  // namespace posthorn
