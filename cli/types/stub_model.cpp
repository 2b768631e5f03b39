#include "cli/types/stub_model.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/url.hpp"
#include "cli/types/stub_text.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <tuple>
#include <utility>

namespace posthorn::stubs {
namespace {

using schema_value = boost::json::value;

std::string description_in(const schema_value& schema) {
  auto text = text_at(schema, "description");
  std::ranges::replace(text, '\n', ' ');
  return one_line(cut_between_characters(text, 1000));
}

value_type choice_of(std::vector<value_type> parts) {
  if (parts.empty() || std::ranges::count(parts, shape::any, &value_type::is) != 0) return {};
  if (parts.size() == 1) return std::move(parts.front());
  return {shape::choice, std::move(parts)};
}

value_type literal_of(const schema_value& value) {
  if (value.is_null()) return {shape::null};
  if (value.is_bool() || value.is_int64()) return {shape::literal, {}, json_text(value)};
  const auto* const text = value.if_string();
  if (text == nullptr) return {value.is_number() ? shape::number : shape::any};
  if (text->size() > 200) return {shape::string};
  return {shape::literal, {}, string_literal({text->data(), text->size()})};
}

class schema_reader {
public:
  // Says where a schema is used, which names its record.
  struct place {
    std::string kind, name;
    bool is_input = false;
  };

  schema_reader(const schema_value& document, std::vector<record>& records)
      : document_{document}, records_{records} {}

  value_type read(const schema_value& schema, const place& at) {
    parts_left_ = part_count_max;
    return type_of(schema, at);
  }

  // Reading the fields of a record may add further records.
  void read_records() {
    for (std::size_t index = 0; index < sources_.size(); ++index) {
      const auto [schema, at] = sources_[index];
      auto fields = fields_of(*schema, at);
      records_[index].fields = std::move(fields);
    }
  }

private:
  // These limit the type of one field or message, since references can multiply a schema.
  static constexpr std::size_t depth_max = 24, part_count_max = 1000;

  std::vector<field> fields_of(const schema_value& schema, const place& at) {
    std::set<std::string> required;
    for (const char* const key : {"required", at.is_input ? "required" : "x-posthorn-in-replies"}) {
      for (const auto& name : items_at(schema, key)) {
        if (const auto* const text = name.if_string()) required.emplace(text->data(), text->size());
      }
    }
    std::vector<field> out;
    for (const auto& one : part(schema, "properties").get_object()) {
      const std::string name{one.key()};
      const place inner{at.kind, identifier_of(at.name + ' ' + name, name_style::pascal), at.is_input};
      // The descriptions of Cap'n Proto's fields only explain their JSON.
      const auto description =
          part(schema, "x-posthorn-in-replies").is_null() ? description_in(one.value()) : "";
      out.push_back({name, description, read(one.value(), inner), required.contains(name)});
    }
    return out;
  }

  value_type type_of(const schema_value& schema, const place& at) {
    if (open_.size() == depth_max || !spend(1) || !schema.is_object() || !open_.insert(&schema).second)
      return {};
    auto out = type_of_open(schema, at);
    open_.erase(&schema);
    return out;
  }

  bool spend(std::size_t count) {
    if (count > parts_left_) return false;
    parts_left_ -= count;
    return true;
  }

  std::vector<value_type> types_of(const boost::json::array& schemas, const place& at) {
    std::vector<value_type> out;
    if (!spend(schemas.size())) return out;
    for (const auto& one : schemas) out.push_back(type_of(one, at));
    return out;
  }

  value_type type_of_open(const schema_value& schema, const place& at) {
    if (part(schema, "$ref").is_string()) return referenced_type(text_at(schema, "$ref"), at);
    if (const auto* const value = schema.get_object().if_contains("const")) return literal_of(*value);
    std::vector<value_type> parts;
    if (const auto& values = items_at(schema, "enum"); !values.empty() && spend(values.size())) {
      for (const auto& one : values) parts.push_back(literal_of(one));
      return choice_of(std::move(parts));
    }
    for (const char* const key : {"anyOf", "oneOf"}) {
      if (!items_at(schema, key).empty()) return choice_of(types_of(items_at(schema, key), at));
    }
    if (const auto& all = items_at(schema, "allOf"); !all.empty())
      return all.size() == 1 ? type_of(all.front(), at) : value_type{};
    const auto& names = items_at(schema, "type");
    if (names.empty() || !spend(names.size())) return named_type(part(schema, "type"), schema, at);
    for (const auto& name : names) parts.push_back(named_type(name, schema, at));
    return choice_of(std::move(parts));
  }

  value_type referenced_type(const std::string& reference, place at) {
    const auto pointer = percent_decode(reference);
    if (!pointer || !pointer->starts_with("#/components/schemas/")) return {};
    boost::json::error_code ignored;
    const auto* const target = document_.find_pointer(pointer->substr(1), ignored);
    if (target == nullptr) return {};
    at.name = pointer->substr(pointer->rfind('/') + 1);
    if (at.name.starts_with(at.kind + '.')) at.name.erase(0, at.kind.size());
    return type_of(*target, at);
  }

  value_type named_type(const schema_value& name, const schema_value& schema, const place& at) {
    const auto format = text_at(schema, "format");
    if (name == "null") return {shape::null};
    if (name == "boolean") return {shape::boolean};
    if (name == "integer") return {shape::integer};
    if (name == "number") return {shape::number};
    if (name == "string") return {format == "int64" || format == "uint64" ? shape::int64 : shape::string};
    if (name == "array") return format == "bytes" ? value_type{shape::bytes} : array_type(schema, at);
    if (name == "object" || part(schema, "properties").is_object()) return object_type(schema, at);
    return {};
  }

  value_type array_type(const schema_value& schema, const place& at) {
    const auto& first = items_at(schema, "prefixItems");
    if (first.empty()) return {shape::list, {type_of(part(schema, "items"), at)}};
    auto parts = types_of(first, at);
    if (parts.empty() || part(schema, "items").is_object()) return {shape::list, {value_type{}}};
    return {shape::tuple, std::move(parts)};
  }

  value_type object_type(const schema_value& schema, const place& at) {
    const auto* const properties = part(schema, "properties").if_object();
    const auto& others = part(schema, "additionalProperties");
    if (properties == nullptr || (properties->empty() && others.is_object()))
      return {shape::map, {type_of(others, at)}};
    const auto [known, is_new] = indexes_.emplace(std::pair{&schema, at.is_input}, records_.size());
    if (is_new) {
      const auto name =
          identifier_of(at.kind, name_style::pascal) + identifier_of(at.name, name_style::pascal);
      records_.push_back(
          {names_.take(at.is_input ? name + "Input" : name), description_in(schema), at.is_input});
      sources_.emplace_back(&schema, at);
    }
    return {.is = shape::record, .record = known->second};
  }

  const schema_value& document_;
  std::vector<record>& records_;
  std::vector<std::pair<const schema_value*, place>> sources_;  // one for each record
  std::map<std::pair<const schema_value*, bool>, std::size_t> indexes_;
  name_scope names_{" NotRequired TypedDict NotImplementedError "};  // Python's stubs use these.
  std::set<const schema_value*> open_;
  std::size_t parts_left_ = 0;
};

const schema_value& schema_of_body(const schema_value& body) {
  return part(part(part(body, "content"), "application/json"), "schema");
}

std::vector<operation>& operations_in_role(kind& of, const std::string& role) {
  if (role == "query") return of.queries;
  if (role == "signal") return of.signals;
  if (role == "update") return of.updates;
  if (role == "start") return of.starts;
  return role == "call" ? of.calls : of.messages;
}

}  // namespace

model read_model(const boost::json::value& openapi, const std::vector<std::string>& only) {
  model out;
  const auto* const paths = part(openapi, "paths").if_object();
  if (paths == nullptr) return out;
  // An output may have the name of a message.
  std::map<std::tuple<std::string, bool, std::string>, const schema_value*> sorted;
  for (const auto& path : *paths) {
    const auto& get = part(path.value(), "get");
    const bool is_output = text_at(part(get, "x-posthorn"), "role") == "output";
    const auto& method = is_output ? get : part(path.value(), "post");
    const auto name = text_at(part(method, "x-posthorn"), "kind");
    if (!name.empty() && (only.empty() || std::ranges::count(only, name) != 0))
      sorted[{name, is_output, text_at(part(method, "x-posthorn"), "message")}] = &method;
  }
  schema_reader reader{openapi, out.records};
  for (const auto& [names, method] : sorted) {
    const auto& [name, is_output, message] = names;
    if (out.kinds.empty() || out.kinds.back().name != name) out.kinds.push_back({name});
    if (is_output) {
      out.kinds.back().outputs.push_back(
          {message, {}, {}, reader.read(part(*method, "x-value-schema"), {name, message, false})});
      continue;
    }
    operation read{
        message, {}, reader.read(schema_of_body(part(*method, "requestBody")), {name, message, true}), {}};
    if (read.input.is == shape::record) read.description = out.records[read.input.record].description;
    // A C++ handler without a declared reply may also send none.
    const auto& reply = schema_of_body(part(part(*method, "responses"), "200"));
    if (part(reply, "$ref").is_string()) read.reply = reader.read(reply, {name, message, false});
    operations_in_role(out.kinds.back(), text_at(part(*method, "x-posthorn"), "role"))
        .push_back(std::move(read));
  }
  reader.read_records();
  return out;
}

}  // namespace posthorn::stubs
