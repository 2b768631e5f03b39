// The product's JSON parser (ADR 40). It is Boost.JSON's with exact numbers: the library can miss the nearest
// double, so a number would change a little with every export and import.
//
// Threads   pure functions.
#pragma once

#include <boost/json/value.hpp>
#include <boost/system/error_code.hpp>

#include <cstddef>
#include <string_view>

namespace posthorn {

struct parsed_json {
  boost::json::value value{};  // null after a failure
  boost::system::error_code failure{};
  std::size_t end = 0;  // the offset at which the parser stopped
};

// A number beyond the range of a double becomes the largest one, because JSON cannot express infinity.
[[nodiscard]] parsed_json parse_json(std::string_view text, std::size_t depth_max = 100,
                                     boost::json::storage_ptr memory = {});
// Returns true if `parse_json` would accept the text. It builds no value.
[[nodiscard]] bool is_valid_json(std::string_view text, std::size_t depth_max);

}  // namespace posthorn
