// Compares, changes and indents JSON as text, so that its numbers keep their digits.
//
// Threads   pure functions. The texts must be valid JSON unless a function says otherwise.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

constexpr std::size_t state_depth_max = 1100;

using json_fields = std::map<std::string, std::string_view, std::less<>>;
// Returns the texts of an object's members. It is empty for any other text, also for invalid JSON.
[[nodiscard]] json_fields fields_of_json(std::string_view text);
// Returns "" unless the field is a string.
[[nodiscard]] std::string string_in(const json_fields& fields, std::string_view name);

struct state_differences {
  // Keeps the first `shown_max` differences, and counts all.
  explicit state_differences(std::size_t shown_max) : shown_max_{shown_max} {}

  // An empty text is an absent value.
  void compare(const std::string& path, std::string_view stored, std::string_view wanted);
  // Returns one indented line for each difference, such as `  cents: 5 -> 7`.
  [[nodiscard]] std::string text() const;
  [[nodiscard]] bool empty() const noexcept { return count_ == 0; }

private:
  std::size_t shown_max_, count_ = 0;
  std::string shown_;
};

// `assignment` is PATH=JSON. The path is dotted, or a JSON pointer. Only its last field may be new.
[[nodiscard]] result<std::string> with_assignment(std::string_view state, std::string_view assignment);

[[nodiscard]] std::string indented_json(std::string_view text);
[[nodiscard]] std::string compact_json(std::string_view text);

}  // namespace posthorn
