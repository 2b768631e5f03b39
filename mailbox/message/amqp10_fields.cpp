#include "mailbox/message/amqp10_fields.hpp"

#include "base/readable_text.hpp"

#include <boost/algorithm/hex.hpp>

#include <algorithm>
#include <cmath>
#include <set>

namespace posthorn::amqp10 {

namespace {

constexpr std::string_view uuid_urn_prefix = "urn:uuid:";

std::optional<field_value> scalar_field(const value& given) {
  const auto integer = given.as_integer();
  switch (given.type()) {
    case value_type::null: return field_value::nothing();
    case value_type::boolean: return field_value::of_bool(*given.as_bool());
    case value_type::uint8: return field_value{'B', *integer};
    case value_type::uint16: return field_value{'u', *integer};
    case value_type::uint32: return field_value{'i', *integer};
    case value_type::int8: return field_value{'b', *integer};
    case value_type::int16: return field_value{'s', *integer};
    case value_type::int32: return field_value{'I', *integer};
    case value_type::int64:
    case value_type::uint64:
      return integer ? field_value::of_long(*integer)
                     : field_value::of_string(std::to_string(*given.as_unsigned()));
    case value_type::float32: return field_value{'f', static_cast<float>(*given.as_real())};
    case value_type::float64: return field_value::of_double(*given.as_real());
    case value_type::character:
      return field_value{'i',
                         std::int64_t{big_endian::load<std::uint32_t>(bytes_of(given.content()).data())}};
    case value_type::timestamp:
      return field_value{'T', std::max<std::int64_t>(*given.as_timestamp(), 0) / 1000};
    case value_type::uuid: return field_value::of_string(urn_of_uuid(given.content()));
    case value_type::binary: return field_value::of_bytes(std::string{given.content()});
    case value_type::string:
    case value_type::symbol: return field_value::of_string(given.content());
    default: return std::nullopt;
  }
}

// `depth` is the number of tables and arrays around a value.
class field_conversion {
public:
  std::optional<field_value> field(const value& given, int depth) {
    --left_;
    if (given.type() < value_type::list) return scalar_field(given);
    if (depth == field_depth_max) return std::nullopt;
    if (given.type() == value_type::map) return field_value::of_table(table(given, depth));
    field_array out;
    for (const auto& element : given.elements()) {
      if (left_ == 0) break;
      out.push_back(field(element, depth + 1).value_or(field_value{}));
    }
    return field_value::of_array(std::move(out));
  }

  field_table table(const value& map, int depth) {
    field_table out;
    std::set<std::string_view> names;
    for (const auto& [key, given] : map.entries()) {
      if (left_ == 0) break;
      const auto name = key.as_text();
      if (!name || name->size() > UINT8_MAX || !names.insert(*name).second) continue;
      if (auto converted = field(given, depth + 1)) out.add(std::string{*name}, std::move(*converted));
    }
    return out;
  }

private:
  std::size_t left_ = converted_value_count_max;
};

writer& write_integer_field(writer& out, char type, std::int64_t number) {
  switch (type) {
    case 'b': return out.int8(static_cast<std::int8_t>(number));
    case 'B': return out.uint8(static_cast<std::uint8_t>(number));
    case 's': return out.int16(static_cast<std::int16_t>(number));
    case 'u': return out.uint16(static_cast<std::uint16_t>(number));
    case 'I': return out.int32(static_cast<std::int32_t>(number));
    case 'i': return out.uint32(static_cast<std::uint32_t>(number));
    case 'T': return out.timestamp(number < 0 || number > INT64_MAX / 1000 ? INT64_MAX : number * 1000);
    default: return out.int64(number);
  }
}

}  // namespace

std::optional<field_value> to_field(const value& given) { return field_conversion{}.field(given, 1); }

field_table to_table(const value& map) { return field_conversion{}.table(map, 0); }

void write_text(writer& out, std::string_view given) {
  if (is_utf8(given)) {
    out.string(given);
  } else {
    out.binary(given);
  }
}

void write_field(writer& out, const field_value& given) {
  switch (given.type) {
    case 'V': out.null(); break;
    case 't': out.boolean(*as_bool(given)); break;
    case 'f': out.float32(std::get<float>(given.value)); break;
    case 'd': out.float64(std::get<double>(given.value)); break;
    case 'D': {
      const auto number = std::get<decimal>(given.value);
      out.float64(number.mantissa / std::pow(10.0, number.scale));
      break;
    }
    case 'S': write_text(out, *as_string(given)); break;
    case 'x': out.binary(*as_string(given)); break;
    case 'F': write_table(out, *as_table(given)); break;
    case 'A':
      out.list([&](writer& elements) {
        for (const auto& element : *as_array(given)) write_field(elements, element);
      });
      break;
    default: write_integer_field(out, given.type, std::get<std::int64_t>(given.value));
  }
}

void write_table(writer& out, const field_table& given) {
  std::set<std::string_view> names;
  out.map([&](writer& entries) {
    for (const auto& [name, field] : given) {
      if (is_utf8(name) && names.insert(name).second) write_field(entries.string(name), field);
    }
  });
}

std::string urn_of_uuid(std::string_view bytes) {
  expects(bytes.size() == 16, "a uuid has 16 bytes");
  std::string out{uuid_urn_prefix};
  boost::algorithm::hex_lower(bytes.begin(), bytes.end(), std::back_inserter(out));
  for (const auto at : {8U, 13U, 18U, 23U}) out.insert(uuid_urn_prefix.size() + at, 1, '-');
  return out;
}

std::optional<std::string> uuid_of_urn(std::string_view text) {
  if (!text.starts_with(uuid_urn_prefix)) return std::nullopt;
  std::string digits{text.substr(uuid_urn_prefix.size())};
  std::erase(digits, '-');
  if (digits.size() != 32 || digits.find_first_not_of("0123456789abcdef") != std::string::npos)
    return std::nullopt;
  auto bytes = boost::algorithm::unhex(digits);
  // Another spelling would not survive the way back, and a requester would not recognize its correlation id.
  if (urn_of_uuid(bytes) != text) return std::nullopt;
  return bytes;
}

}  // namespace posthorn::amqp10
