#include "management/views/json_schema.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

// A schema may contain itself, and each reference may multiply the text. Beyond these limits, a field has only
// its name and its type.
constexpr int form_depth_max = 3, form_references_max = 8;
constexpr std::size_t form_size_max = std::size_t{64} << 10U;

// Returns the only alternative besides null, or a null pointer. `is_nullable` is set if null is an alternative.
const boost::json::value* only_alternative(const boost::json::array& all, bool& is_nullable) {
  const auto is_null = [](const auto& one) { return one == "null" || part(one, "type") == "null"; };
  if (all.empty() || all.size() > 2) return nullptr;
  if (all.size() == 1) return &all.front();
  if (is_null(all.front()) == is_null(all.back())) return nullptr;
  is_nullable = true;
  return is_null(all.front()) ? &all.back() : &all.front();
}

const char* type_in_form(const boost::json::value& schema, bool& is_nullable) {
  constexpr std::pair<const char*, const char*> types[] = {{"string", "Text"},   {"boolean", "Bool"},
                                                           {"integer", "Int64"}, {"number", "Float64"},
                                                           {"array", "List"},    {"object", "Struct"}};
  const auto* const only = only_alternative(items_at(schema, "type"), is_nullable);
  for (const auto& [in_json, in_form] : types) {
    if ((only != nullptr ? *only : part(schema, "type")) == in_json) return in_form;
  }
  return "Value";
}

// Returns a null pointer for a reference to another document.
const boost::json::value* target_of_reference(const boost::json::value& root, std::string_view path) {
  if (path != "#" && !path.starts_with("#/")) return nullptr;
  const auto* at = &root;
  for (auto slash = path.find('/'); slash != std::string_view::npos; slash = path.find('/')) {
    path.remove_prefix(slash + 1);
    at = &part(*at, path.substr(0, path.find('/')));
  }
  return at;
}

class schema_form {
public:
  explicit schema_form(std::string_view schema) : root_(parse_json(schema).value) {}

  boost::json::value fields() {
    bool is_nullable = false;
    return fields_of(resolved(root_, is_nullable), 1);
  }

private:
  // Follows references within the document, and unwraps optional values.
  const boost::json::value& resolved(const boost::json::value& schema, bool& is_nullable) const {
    const auto* at = &schema;
    for (int count = 0; count < form_references_max && !part(*at, "properties").is_object(); ++count) {
      const auto* next = target_of_reference(root_, text_at(*at, "$ref"));
      for (const auto* const key : {"anyOf", "oneOf", "allOf"}) {
        if (next == nullptr) next = only_alternative(items_at(*at, key), is_nullable);
      }
      if (next == nullptr) break;
      at = next;
    }
    return *at;
  }

  boost::json::value fields_of(const boost::json::value& schema, int depth) {
    const auto* const properties = part(schema, "properties").if_object();
    if (properties == nullptr) return nullptr;
    std::set<std::string_view> required;
    for (const auto& name : items_at(schema, "required")) {
      if (name.is_string()) required.emplace(name.get_string().data(), name.get_string().size());
    }
    boost::json::array out;
    for (const auto& one : *properties) {
      auto field = field_of(one.key(), one.value(), depth);
      if (required.contains(one.key()) && !field.contains("default")) field["required"] = true;
      out.push_back(std::move(field));
    }
    return out;
  }

  boost::json::object field_of(std::string_view name, const boost::json::value& given, int depth) {
    bool is_nullable = false;
    const auto& schema = resolved(given, is_nullable);
    boost::json::object out{
        {"name", json_of_text(name)}, {"type", type_in_form(schema, is_nullable)}, {"json", true}};
    if (is_nullable) out["nullable"] = true;
    if (size_ >= form_size_max) return out;
    if (const auto& usual = part(given, "default"); !usual.is_null()) out["default"] = json_text(usual);
    if (const auto& about = part(given, "description"); about.is_string()) out["description"] = about;
    const auto& values = items_at(schema, "enum");
    const auto is_string = [](const auto& one) { return one.is_string(); };
    if (!values.empty() && std::all_of(values.begin(), values.end(), is_string)) out["values"] = values;
    if (const auto& only = part(schema, "const"); only.is_string())
      out["values"].emplace_array().push_back(only);
    size_ += json_text(out).size();
    if (depth == form_depth_max) return out;
    if (auto inner = fields_of(schema, depth + 1); inner.is_array() && !inner.get_array().empty())
      out["fields"] = std::move(inner);
    return out;
  }

  boost::json::value root_;
  std::size_t size_ = 0;
};

}  // namespace

std::string fields_of_json_schema(std::string_view schema) { return json_text(schema_form{schema}.fields()); }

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
