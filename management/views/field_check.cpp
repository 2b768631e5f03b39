#include "management/views/field_check.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <capnp/schema.h>
#include <kj/exception.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>
#include <optional>
#include <type_traits>

namespace posthorn::http {
namespace {

result<void> check_value(capnp::Type type, const boost::json::value& value, const std::string& path);

error field_must(const std::string& path, const std::string& rule) {
  return refused((path.empty() ? "the body" : "the field " + in_quotes(path)) + " must " + rule);
}

// The codec also reads a number from a string. Returns nullopt if the string is not such a number.
template <class Number>
std::optional<long double> number_in_string(const boost::json::string& text) {
  std::optional<long double> out;
  const auto parse = [&] { out = kj::StringPtr{text.c_str(), text.size()}.parseAs<Number>(); };
  return kj::runCatchingExceptions(parse) == nullptr ? out : std::nullopt;
}

// A long double holds every 64-bit integer exactly.
std::optional<long double> exact_number(const boost::json::value& value) {
  if (value.is_int64()) return static_cast<long double>(value.get_int64());
  if (value.is_uint64()) return static_cast<long double>(value.get_uint64());
  if (value.is_double()) return value.get_double();
  return std::nullopt;
}

template <class Integer>
result<void> check_integer(const boost::json::value& value, const std::string& path) {
  using widest = std::conditional_t<std::is_signed_v<Integer>, long long, unsigned long long>;
  constexpr widest min{std::numeric_limits<Integer>::min()}, max{std::numeric_limits<Integer>::max()};
  const auto number = value.is_string() ? number_in_string<widest>(value.get_string()) : exact_number(value);
  if (!number || *number != std::floor(*number) || *number < min || *number > max)
    return field_must(path, "be an integer from " + std::to_string(min) + " to " + std::to_string(max));
  if (!value.is_string() && static_cast<double>(*number) != *number)
    return field_must(path, "be a string of digits: as a JSON number, this value would be rounded");
  return {};
}

// Null and the strings "NaN", "Infinity" and "-Infinity" stand for the values that JSON lacks.
template <class Float>
result<void> check_float(const boost::json::value& value, const std::string& path) {
  if (value.is_null() || (value.is_string() && number_in_string<double>(value.get_string()))) return {};
  const auto number = exact_number(value);
  if (!number) return field_must(path, "be a number");
  if (std::isfinite(static_cast<Float>(*number))) return {};
  return field_must(path, "be in the range of a Float" + std::to_string(sizeof(Float) * 8));
}

template <class Members>
std::string names_of_members(const Members& members) {
  std::string out;
  for (const auto member : members) (out += out.empty() ? "" : ", ") += member.getProto().getName().cStr();
  return out;
}

result<void> check_enumerant(capnp::EnumSchema schema, const boost::json::value& value,
                             const std::string& path) {
  const auto* const name = value.if_string();
  if (name != nullptr && schema.findEnumerantByName({name->c_str(), name->size()}) != nullptr) return {};
  return field_must(path, "be one of the strings " + names_of_members(schema.getEnumerants()));
}

result<void> check_elements(capnp::Type element, const boost::json::array& all, const std::string& path) {
  for (std::size_t index = 0; index < all.size(); ++index) {
    if (auto fits = check_value(element, all[index], path + '[' + std::to_string(index) + ']'); !fits)
      return fits;
  }
  return {};
}

result<void> check_bytes(const boost::json::value& value, const std::string& path) {
  if (!value.is_array()) return field_must(path, "be an array of bytes");
  for (const auto& byte : value.get_array()) {
    if (byte.is_string()) return field_must(path, "be an array of bytes, each a number");
  }
  return check_elements(capnp::schema::Type::UINT8, value.get_array(), path);
}

result<void> check_members(capnp::StructSchema schema, const boost::json::value& value,
                           const std::string& path) {
  constexpr std::size_t shown_size_max = 64;
  if (!value.is_object()) return field_must(path, "be an object");
  std::string in_union;
  for (const auto& member : value.get_object()) {
    const std::string name{member.key()};
    const auto inner = (path.empty() ? "" : path + '.') + name.substr(0, shown_size_max);
    const auto found = schema.findFieldByName({name.c_str(), name.size()});
    KJ_IF_MAYBE (field, found) {
      if (field->getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT) {
        if (!in_union.empty())
          return field_must(inner, "not be given with " + in_quotes(in_union) + ": they are in one union");
        in_union = inner;
      }
      if (auto fits = check_value(field->getType(), member.value(), inner); !fits) return fits;
    } else {
      const auto known = names_of_members(schema.getFields());
      return refused("it has no field " + in_quotes(inner) + (known.empty() ? "" : ", only " + known));
    }
  }
  return {};
}

result<void> check_value(capnp::Type type, const boost::json::value& value, const std::string& path) {
  using which = capnp::schema::Type;
  switch (type.which()) {
    case which::VOID: return {};
    case which::BOOL: return value.is_bool() ? result<void>{} : field_must(path, "be true or false");
    case which::INT8: return check_integer<std::int8_t>(value, path);
    case which::INT16: return check_integer<std::int16_t>(value, path);
    case which::INT32: return check_integer<std::int32_t>(value, path);
    case which::INT64: return check_integer<std::int64_t>(value, path);
    case which::UINT8: return check_integer<std::uint8_t>(value, path);
    case which::UINT16: return check_integer<std::uint16_t>(value, path);
    case which::UINT32: return check_integer<std::uint32_t>(value, path);
    case which::UINT64: return check_integer<std::uint64_t>(value, path);
    case which::FLOAT32: return check_float<float>(value, path);
    case which::FLOAT64: return check_float<double>(value, path);
    case which::TEXT: return value.is_string() ? result<void>{} : field_must(path, "be a string");
    case which::DATA: return check_bytes(value, path);
    case which::LIST:
      if (!value.is_array()) return field_must(path, "be an array");
      return check_elements(type.asList().getElementType(), value.get_array(), path);
    case which::ENUM: return check_enumerant(type.asEnum(), value, path);
    case which::STRUCT: return check_members(type.asStruct(), value, path);
    case which::INTERFACE:
    case which::ANY_POINTER: break;
  }
  return field_must(path, "be left out: its type has no JSON form");
}

}  // namespace

result<void> check_fields(const capnp::StructSchema& schema, const boost::json::value& fields) {
  return check_members(schema, fields, "");
}

std::string compact_json(std::string_view valid_json) {
  std::string out;
  for (std::size_t at = 0; at < valid_json.size(); ++at) {
    const char c = valid_json[at];
    if (c != '"') {
      if (c != ' ' && c != '\t' && c != '\r' && c != '\n') out += c;
      continue;
    }
    const auto begin = at++;
    while (at < valid_json.size() && valid_json[at] != '"') at += valid_json[at] == '\\' ? 2U : 1U;
    const auto literal = valid_json.substr(begin, at + 1 - begin);
    if (std::ranges::all_of(literal, [](char one) { return one >= ' ' && one <= '~' && one != '\\'; })) {
      out += literal;
      continue;
    }
    const auto text = json_value(literal);
    out += text ? json_text(*text) : std::string{literal};
  }
  return out;
}

}  // namespace posthorn::http
