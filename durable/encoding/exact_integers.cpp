#include "durable/encoding/exact_integers.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// Returns the next number outside of strings, and removes the text up to its end.
std::string_view take_json_number(std::string_view& text) {
  std::size_t at = 0;
  for (bool in_string = false; at < text.size(); ++at) {
    const char next = text[at];
    if (!in_string && (next == '-' || (next >= '0' && next <= '9'))) break;
    if (next == '\\') ++at;
    if (next == '"') in_string = !in_string;
  }
  text.remove_prefix(std::min(at, text.size()));
  const auto number = text.substr(0, text.find_first_not_of("+-.0123456789eE"));
  text.remove_prefix(number.size());
  return number;
}

// A double holds every integer with fewer digits.
bool is_long_integer(std::string_view number) {
  constexpr std::size_t digits_min = 16;
  return number.size() >= digits_min && number.find_first_of(".eE") == std::string_view::npos;
}

// The type is Void for a value that the schema lacks.
// NOLINTNEXTLINE(misc-no-recursion)
void quote_long_integers(std::string_view& text, capnp::json::Value::Builder value, capnp::Type type) {
  if (value.isNumber()) {
    const auto number = take_json_number(text);
    if ((type.isInt64() || type.isUInt64()) && is_long_integer(number))
      std::ranges::copy(number, value.initString(static_cast<unsigned>(number.size())).begin());
  } else if (value.isArray()) {
    const auto element_type = type.isList() ? type.asList().getElementType() : capnp::Type{};
    for (const auto element : value.getArray()) quote_long_integers(text, element, element_type);
  } else if (value.isObject()) {
    for (auto member : value.getObject()) {
      capnp::Type field_type;
      if (type.isStruct()) {
        KJ_IF_MAYBE (field, type.asStruct().findFieldByName(member.getName().asReader()))
          field_type = field->getType();
      }
      quote_long_integers(text, member.getValue(), field_type);
    }
  }
}

}  // namespace

void keep_integers_exact(std::string_view text, capnp::json::Value::Builder parsed, capnp::Type type) {
  for (auto rest = text; !rest.empty();) {
    if (is_long_integer(take_json_number(rest))) return quote_long_integers(text, parsed, type);
  }
}

}  // namespace posthorn
