// Splits a JSON object into the texts of its members. Parsing and printing them could change their numbers.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <vector>

namespace posthorn {

// Both point into the object. The name has no quotes, and its escapes are not decoded.
struct json_member {
  std::string_view name, text;
};

// Returns nullopt unless the text is a valid JSON object of at most `depth_max` levels and `count_max` members.
[[nodiscard]] std::optional<std::vector<json_member>> json_members(std::string_view object,
                                                                   std::size_t depth_max,
                                                                   std::size_t count_max = 100);
// The same for the elements of an array.
[[nodiscard]] std::optional<std::vector<std::string_view>> json_elements(std::string_view array,
                                                                         std::size_t depth_max);

}  // namespace posthorn
