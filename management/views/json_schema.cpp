#include "management/views/json_schema.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

boost::json::object field_of_property(std::string_view name, const boost::json::value& schema) {
  constexpr std::pair<const char*, const char*> types[] = {{"string", "Text"},   {"boolean", "Bool"},
                                                           {"integer", "Int64"}, {"number", "Float64"},
                                                           {"array", "List"},    {"object", "Struct"}};
  boost::json::object out{{"name", json_of_text(name)}, {"type", "Value"}};
  for (const auto& [in_json, in_form] : types) {
    if (text_at(schema, "type") == in_json) out["type"] = in_form;
  }
  const auto& values = items_at(schema, "enum");
  const auto is_string = [](const auto& one) { return one.is_string(); };
  if (!values.empty() && std::all_of(values.begin(), values.end(), is_string)) out["values"] = values;
  return out;
}

}  // namespace

std::string fields_of_json_schema(std::string_view schema) {
  const auto parsed = parse_json(schema);
  const auto* const properties = part(parsed.value, "properties").if_object();
  if (properties == nullptr) return "null";
  boost::json::array out;
  for (const auto& one : *properties) out.push_back(field_of_property(one.key(), one.value()));
  return json_text(out);
}

boost::json::object embedded_json_schema(std::string_view schema, const std::string& place) {
  auto root = parse_json(schema).value;
  if (!root.is_object()) return {};
  root.get_object().erase("$schema");
  for (std::vector<boost::json::value*> left{&root}; !left.empty();) {
    auto& next = *left.back();
    left.pop_back();
    if (auto* const items = next.if_array()) {
      for (auto& one : *items) left.push_back(&one);
    }
    // References below an $id are relative to it, wherever the schema is.
    if (!next.is_object() || part(next, "$id").is_string()) continue;
    if (const auto target = text_at(next, "$ref"); target == "#" || target.starts_with("#/"))
      next.get_object()["$ref"] = place + target.substr(1);
    for (auto& member : next.get_object()) left.push_back(&member.value());
  }
  return std::move(root.get_object());
}

}  // namespace posthorn::http
