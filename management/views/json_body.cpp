#include "management/views/json_body.hpp"

#include "access/user.hpp"
#include "base/json_text.hpp"
#include "base/saved_text.hpp"

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>

#include <utility>

namespace posthorn::http {

namespace json = boost::json;

namespace {

// Every value inside an array or an object follows a comma or an opening bracket.
std::size_t json_values_in(std::string_view text) {
  std::size_t count = 0;
  bool is_in_string = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '"') {
      is_in_string = !is_in_string;
    } else if (is_in_string) {
      if (c == '\\') ++at;
    } else if (c == ',' || c == '[' || c == '{') {
      ++count;
    }
  }
  return count;
}

}  // namespace

result<json::object> json_body(const request& asked) {
  if (asked.body.empty() || asked.body == "undefined") return json::object{};
  if (asked.body.size() > json_values_max && json_values_in(asked.body) > json_values_max) {
    return refused("the body contains more than " + std::to_string(json_values_max) +
                   " JSON values: send large data as a string");
  }
  auto parsed = json_value(asked.body);
  if (!parsed) {
    const auto text = saved_text(asked.body);
    return refused("the body is not JSON: " + (text ? parsed.error() : text.error()).text);
  }
  if (parsed->is_null()) return json::object{};
  if (!parsed->is_object()) return refused("the body is not a JSON object");
  return std::move(parsed->get_object());
}

std::optional<std::string> text_in(const json::object& from, std::string_view key) {
  const auto* value = from.if_contains(key);
  if (value == nullptr || !value->is_string()) return std::nullopt;
  return std::string{std::string_view{value->get_string()}};
}

result<std::vector<std::string>> texts_in(const json::object& from,
                                          std::initializer_list<std::string_view> keys) {
  std::vector<std::string> out;
  for (const auto key : keys) {
    auto text = text_in(from, key);
    if (!text) return refused("the field '" + std::string{key} + "' is missing or not a string");
    out.push_back(std::move(*text));
  }
  return out;
}

result<void> check_texts(const json::object& from, std::initializer_list<std::string_view> keys) {
  for (const auto key : keys) {
    const auto* value = from.if_contains(key);
    if (value == nullptr || value->is_string() || value->is_null()) continue;
    return refused("the field '" + std::string{key} + "' is not a string");
  }
  return {};
}

result<std::optional<std::vector<std::string>>> tags_in(const json::object& from) {
  using tags = std::optional<std::vector<std::string>>;
  const auto* value = from.if_contains("tags");
  if (value == nullptr || value->is_null()) return tags{};
  std::vector<std::string> texts;
  const auto* list = value->if_array();
  if (list != nullptr) {
    for (const auto& each : *list) {
      if (each.is_string()) texts.emplace_back(std::string_view{each.get_string()});
    }
  }
  if (!value->is_string() && (list == nullptr || texts.size() != list->size())) {
    return refused("the field 'tags' is neither a string nor a list of strings");
  }
  auto found = list != nullptr ? user_tags_of(texts) : user_tags_of(std::string_view{value->get_string()});
  if (!found) return found.error();
  return tags{std::move(*found)};
}

}  // namespace posthorn::http
