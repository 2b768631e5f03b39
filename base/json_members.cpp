#include "base/json_members.hpp"
#include "base/json_parse.hpp"

namespace posthorn {

namespace {

constexpr std::string_view json_spaces = " \t\r\n";

// These two scan valid JSON. This one returns the position of the closing quote.
std::size_t end_of_json_string(std::string_view text, std::size_t quote) {
  auto at = quote + 1;
  while (text.at(at) != '"') at += text[at] == '\\' ? 2U : 1U;
  return at;
}

// Returns the position of the comma, brace or bracket that follows a value.
std::size_t end_of_json_member(std::string_view text, std::size_t at) {
  for (std::size_t depth = 0;; ++at) {
    const char next = text.at(at);
    if (depth == 0 && (next == ',' || next == '}' || next == ']')) return at;
    if (next == '"') at = end_of_json_string(text, at);
    if (next == '{' || next == '[') ++depth;
    if (next == '}' || next == ']') --depth;
  }
}

}  // namespace

std::optional<std::vector<json_member>> json_members(std::string_view object, std::size_t depth_max,
                                                     std::size_t count_max) {
  const auto first = object.find_first_not_of(json_spaces);
  if (first == object.npos || object[first] != '{' || !is_valid_json(object, depth_max)) return std::nullopt;
  std::vector<json_member> out;
  for (auto quote = object.find('"'); quote != object.npos;) {
    if (out.size() == count_max) return std::nullopt;
    const auto name_end = end_of_json_string(object, quote);
    const auto start = object.find_first_not_of(json_spaces, object.find(':', name_end) + 1);
    const auto end = object.find_last_not_of(json_spaces, end_of_json_member(object, start) - 1) + 1;
    out.push_back({object.substr(quote + 1, name_end - quote - 1), object.substr(start, end - start)});
    quote = object.find('"', end);
  }
  return out;
}

std::optional<std::vector<std::string_view>> json_elements(std::string_view array, std::size_t depth_max) {
  auto at = array.find_first_not_of(json_spaces);
  if (at == array.npos || array[at] != '[' || !is_valid_json(array, depth_max)) return std::nullopt;
  std::vector<std::string_view> out;
  while (array[at] != ']') {
    const auto start = array.find_first_not_of(json_spaces, at + 1);
    at = end_of_json_member(array, start);
    if (at != start)
      out.push_back(array.substr(start, array.find_last_not_of(json_spaces, at - 1) + 1 - start));
  }
  return out;
}

}  // namespace posthorn
