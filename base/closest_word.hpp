// Finds the word that somebody may have meant.
//
// Threads   a pure function.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Gives the known word that is written almost like it: one slip of the finger for every three letters, two swapped letters
// being one. Empty: none is. Valid as long as `known` is.
[[nodiscard]] std::string_view closest_word(std::string_view written, const std::vector<std::string>& known);

}  // namespace posthorn
