// Reads the JSON objects of OAuth 2: token headers, claims, keys and discovery documents.
//
// Threads   pure functions.
#pragma once

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::jose {

// Returns nullopt unless the string is a JSON object. The parser's error is dropped, because it may quote a token.
[[nodiscard]] inline std::optional<boost::json::object> parse_object(std::string_view text) {
  auto value = json_value(text);
  if (!value || !value->is_object()) return std::nullopt;
  return std::move(value->get_object());
}

// Empty if the value is not a string.
[[nodiscard]] inline std::string_view string_of(const boost::json::value& value) {
  const auto* text = value.if_string();
  return text != nullptr ? std::string_view{text->data(), text->size()} : std::string_view{};
}

// Empty if the member is missing or is not a string.
[[nodiscard]] inline std::string_view string_at(const boost::json::object& object, std::string_view name) {
  const auto* value = object.if_contains(name);
  return value != nullptr ? string_of(*value) : std::string_view{};
}

// Returns true if the member is this string, or a list that contains it. `wanted` is not empty.
[[nodiscard]] inline bool includes(const boost::json::object& object, std::string_view name,
                                   std::string_view wanted) {
  const auto* value = object.if_contains(name);
  if (value == nullptr) return false;
  if (!value->is_array()) return string_of(*value) == wanted;
  for (const auto& element : value->get_array()) {
    if (string_of(element) == wanted) return true;
  }
  return false;
}

// A string from outside, shortened and quoted.
[[nodiscard]] inline std::string for_log(std::string_view text) {
  return in_quotes(one_line(cut_between_characters(text, 120)));
}

}  // namespace posthorn::jose
