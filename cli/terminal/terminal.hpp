// The abilities of the terminal that a program writes to.
//
// Threads   plain values.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

namespace posthorn {

struct terminal {
  bool draws_boxes = false;  // │ ├ └ and …: its text is UTF-8
  bool has_colour = false;
  std::size_t columns = 0;  // 0: lines may be as long as they need
};

// Reads a variable of the environment: null when there is none.
using environment_reader = std::function<const char*(const char*)>;

// `columns` is what the terminal says, or 0. Colours need a terminal that is not dumb, and no NO_COLOR; boxes a locale
// of UTF-8, also when the output goes into a pipe.
[[nodiscard]] terminal terminal_from(bool is_terminal, std::size_t columns,
                                     const environment_reader& variable);
[[nodiscard]] terminal terminal_of_standard_output();

// How many columns the text takes: characters of East Asia and emoji two, accents that join another one none.
[[nodiscard]] std::size_t width_of(std::string_view text);
// As much of its start as fits so many columns.
[[nodiscard]] std::string_view start_of(std::string_view text, std::size_t width);
// The text, or what fits of its start and end: names that begin alike often differ at their end.
[[nodiscard]] std::string shortened(std::string_view text, std::size_t width, const terminal& on);
// As base/readable_text.hpp shows what may hold any octets: nothing moves the cursor or changes the colour.
[[nodiscard]] std::string printable(std::string_view text);

}  // namespace posthorn
