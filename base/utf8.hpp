// The characters of a text in UTF-8, whatever the locale of the process is.
//
// Threads   a pure function.
#pragma once

#include <string_view>

namespace posthorn {

// Stands for an octet that belongs to no character.
constexpr char32_t replacement_character = 0xFFFD;

// Takes the next character off the front of `rest`, which is not empty. Where none begins, one octet is taken, and
// U+FFFD returned.
[[nodiscard]] char32_t take_character(std::string_view& rest) noexcept;

}  // namespace posthorn
