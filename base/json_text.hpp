// JSON that comes in and goes out.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <string>
#include <string_view>

namespace posthorn {

// The value as JSON that every reader takes, whatever octets its texts and names have (base/readable_text.hpp).
// All JSON that leaves the node is made here. A number that is a double has a point.
[[nodiscard]] std::string json_text(const boost::json::value& value);
[[nodiscard]] std::string json_text(const boost::json::object& value);
[[nodiscard]] std::string json_text(const boost::json::array& value);
// Appends the same text to `out`.
void append_json_text(const boost::json::object& value, std::string& out);

// A text as it is, for a value of which `json_text` is made.
[[nodiscard]] inline boost::json::string json_of_text(std::string_view text) {
  return boost::json::string{text.data(), text.size()};
}

// The other way round. Refuses with the line, the column, what is wrong there, and what to do: "line 3, column 7: a comma
// stands before the closing }: remove it". The text is UTF-8 (base/saved_text.hpp).
[[nodiscard]] result<boost::json::value> json_value(std::string_view text);

}  // namespace posthorn
