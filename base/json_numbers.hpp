// Keeps the digits of the numbers in JSON that is passed on. A parsed value has doubles, but its receiver may read decimals.
//
// Threads   pure functions. The texts should be valid JSON.
#pragma once

#include <string>
#include <string_view>
#include "base/result.hpp"

namespace posthorn {

// `printed` was made from values of `source`. Returns it with each number of more than 15 digits as `source` has it.
[[nodiscard]] std::string with_digits_of(std::string_view source, std::string printed);

// Refuses the first number that has other digits than the nearest double.
[[nodiscard]] result<void> check_numbers_fit_doubles(std::string_view text);

}  // namespace posthorn
