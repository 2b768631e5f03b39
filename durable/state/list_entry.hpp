// An actor's entry in a sorted list. Its index entry has the value and the sort key. Another entry has all of it as JSON.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <string>
#include <string_view>

namespace posthorn {

struct list_entry {
  static constexpr std::size_t value_size_max = 192, row_size_max = 1024, sort_key_size = 8;

  std::string value{};
  double sort = 0;
  std::string row = "null";  // JSON

  // Reads {"value": …, "sort": …, "row": …}. An error continues the sentence "the list …".
  [[nodiscard]] static result<list_entry> read(std::string_view json);
};

// The keys of finite numbers sort as the numbers do.
[[nodiscard]] std::string sort_key_of(double number);

}  // namespace posthorn
