#include "durable/encoding/direct_json.hpp"

#include "base/json_parse.hpp"

#include <capnp/compat/json.h>

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <limits>
#include <map>
#include <optional>

// The parser's depth limit and the caller of the encoder bound the recursion.
// NOLINTBEGIN(misc-no-recursion)
namespace posthorn {
namespace {

class direct_decoder {
public:
  direct_decoder(std::string_view text, bool is_lenient)
      : is_lenient_{is_lenient}, has_minus_zero_{text.find("-0") != std::string_view::npos} {}

  [[nodiscard]] bool fill(capnp::DynamicStruct::Builder to, const boost::json::object& from) const {
    for (const auto& member : from) {
      KJ_IF_MAYBE (field, to.getSchema().findFieldByName({member.key_c_str(), member.key().size()})) {
        const auto type = field->getType();
        if (is_lenient_ && member.value().is_null() && !type.isVoid()) continue;
        if (type.isStruct() && member.value().is_object()) {
          if (!fill(to.init(*field).as<capnp::DynamicStruct>(), member.value().get_object())) return false;
        } else if (!set(to, *field, type, member.value())) {
          return false;
        }
      } else if (!is_lenient_) {
        return false;
      }
    }
    return true;
  }

private:
  using scalar = std::optional<capnp::DynamicValue::Reader>;

  [[nodiscard]] bool fill(capnp::DynamicList::Builder to, const boost::json::array& from) const {
    const auto type = to.getSchema().getElementType();
    for (capnp::uint index = 0; index < to.size(); ++index) {
      const auto* const fields = type.isStruct() ? from[index].if_object() : nullptr;
      if (!(fields != nullptr ? fill(to[index].as<capnp::DynamicStruct>(), *fields)
                              : set(to, index, type, from[index])))
        return false;
    }
    return true;
  }

  template <class Builder, class Place>
  [[nodiscard]] bool set(Builder& to, Place at, capnp::Type type, const boost::json::value& from) const {
    if (const auto* const all = from.if_array(); all != nullptr && type.isList())
      return fill(to.init(at, static_cast<capnp::uint>(all->size())).template as<capnp::DynamicList>(), *all);
    const auto value = scalar_of(type, from);
    if (value) to.set(at, *value);
    return value.has_value();
  }

  [[nodiscard]] scalar scalar_of(capnp::Type type, const boost::json::value& from) const {
    using which = capnp::schema::Type;
    if (type.which() >= which::INT8 && type.which() <= which::UINT64) return integer_of(from);
    if (type.isFloat32() || type.isFloat64()) return float_of(from);
    if (type.isBool() && from.is_bool()) return scalar{std::in_place, from.get_bool()};
    if (type.isVoid() && from.is_null()) return scalar{std::in_place, capnp::VOID};
    if (!from.is_string()) return std::nullopt;
    const capnp::Text::Reader text{from.get_string().c_str(), from.get_string().size()};
    if (type.isText()) return scalar{std::in_place, text};
    if (!type.isEnum()) return std::nullopt;
    KJ_IF_MAYBE (known, type.asEnum().findEnumerantByName(text))
      return scalar{std::in_place, capnp::DynamicEnum{*known}};
    return std::nullopt;
  }

  // The codec reads every number as a double, and so rounds larger ones.
  static bool is_exact(const boost::json::value& from) {
    constexpr std::int64_t exact_max = std::int64_t{1} << 53U;
    return from.is_int64() && from.get_int64() >= -exact_max && from.get_int64() <= exact_max;
  }

  static scalar integer_of(const boost::json::value& from) {
    if (is_exact(from)) return scalar{std::in_place, from.get_int64()};
    const auto* const digits = from.if_string();
    if (digits == nullptr || digits->starts_with("-0")) return std::nullopt;
    std::int64_t number = 0;
    const auto read = std::from_chars(digits->begin(), digits->end(), number);
    if (read.ec != std::errc{} || read.ptr != digits->end()) return std::nullopt;
    return scalar{std::in_place, number};
  }

  [[nodiscard]] scalar float_of(const boost::json::value& from) const {
    if (!from.is_double() && !is_exact(from)) return std::nullopt;
    const auto number = from.is_double() ? from.get_double() : static_cast<double>(from.get_int64());
    // The parser drops the sign of "-0", and turns an overflow into the largest number.
    if ((number == 0 && has_minus_zero_) || std::abs(number) == std::numeric_limits<double>::max())
      return std::nullopt;
    return scalar{std::in_place, number};
  }

  bool is_lenient_, has_minus_zero_;
};

class direct_encoder {
public:
  explicit direct_encoder(std::string& out) : out_{out} {}

  void add_struct(capnp::DynamicStruct::Reader value) {
    const auto schema = value.getSchema();
    if (schema.getUnionFields().size() != 0) return add_by_codec(value, schema);
    out_ += '{';
    for (const auto field : schema.getFields()) {
      if (!value.has(field)) continue;
      add_text(field.getProto().getName());
      out_ += ':';
      add(value.get(field), field.getType());
      out_ += ',';
    }
    close('}');
  }

private:
  void add(const capnp::DynamicValue::Reader& value, capnp::Type type) {
    using which = capnp::schema::Type;
    if (type.isStruct()) return add_struct(value.as<capnp::DynamicStruct>());
    if (type.isText()) return add_text(value.as<capnp::Text>());
    if (type.isEnum()) {
      KJ_IF_MAYBE (known, value.as<capnp::DynamicEnum>().getEnumerant())
        return add_text(known->getProto().getName());
    }
    if (type.isList() && !type.asList().getElementType().isVoid()) {
      out_ += '[';
      for (const auto element : value.as<capnp::DynamicList>()) {
        add(element, type.asList().getElementType());
        out_ += ',';
      }
      close(']');
    } else if (type.isBool()) {
      out_ += value.as<bool>() ? "true" : "false";
    } else if (type.isInt64() || type.isUInt64()) {
      out_ += '"';
      out_ += type.isInt64() ? std::to_string(value.as<std::int64_t>())
                             : std::to_string(value.as<std::uint64_t>());
      out_ += '"';
    } else if (type.which() >= which::INT8 && type.which() <= which::UINT32) {
      out_ += std::to_string(value.as<std::int64_t>());
    } else if ((type.isFloat32() || type.isFloat64()) && std::isfinite(value.as<double>())) {
      out_ += kj::str(value.as<double>()).cStr();
    } else {
      add_by_codec(value, type);
    }
  }

  void add_text(capnp::Text::Reader text) {
    const auto may_be_escaped = [](unsigned char c) { return c < ' ' || c == '"' || c == '\\' || c == '/'; };
    if (std::any_of(text.begin(), text.end(), may_be_escaped))
      return add_by_codec(text, capnp::schema::Type::TEXT);
    out_.append(1, '"').append(text.begin(), text.size()).append(1, '"');
  }

  void add_by_codec(const capnp::DynamicValue::Reader& value, capnp::Type type) {
    constexpr capnp::uint first_words = 64;
    capnp::MallocMessageBuilder tree{first_words};
    const auto root = tree.initRoot<capnp::JsonValue>();
    if (!codec_) codec_.emplace();
    codec_->encode(value, type, root);
    out_ += codec_->encodeRaw(root).cStr();
  }

  void close(char bracket) {
    if (out_.back() == ',') out_.pop_back();
    out_ += bracket;
  }

  std::string& out_;
  std::optional<capnp::JsonCodec> codec_;
};

}  // namespace

bool decode_json_directly(capnp::StructSchema schema, std::string_view text, bool is_lenient,
                          capnp::MessageBuilder& to) {
  // A failed attempt leaves unused space in the message, which this limit keeps small.
  constexpr std::size_t size_max = std::size_t{16} << 10U;
  // The versions of the codec differ in how they read \u.
  if (text.size() > size_max || text.find("\\u") != std::string_view::npos) return false;
  const auto parsed = parse_json(text);
  if (!parsed.value.is_object()) return false;
  try {
    return direct_decoder{text, is_lenient}.fill(to.initRoot<capnp::DynamicStruct>(schema),
                                                 parsed.value.get_object());
  } catch (const kj::Exception&) {
    return false;  // A number is out of range, and the codec says so in its own words.
  }
}

void merge_repeated_keys(capnp::json::Value::Builder parsed) {
  if (parsed.isArray()) {
    for (const auto element : parsed.getArray()) merge_repeated_keys(element);
  }
  if (!parsed.isObject()) return;
  auto members = parsed.getObject();
  std::map<kj::StringPtr, capnp::uint> positions;
  for (capnp::uint index = 0; index < members.size(); ++index) {
    auto member = members[index];
    merge_repeated_keys(member.getValue());
    const auto [entry, is_new] =
        positions.try_emplace(member.asReader().getName(), static_cast<capnp::uint>(positions.size()));
    if (entry->second == index) continue;
    if (is_new) members[entry->second].adoptName(member.disownName());
    members[entry->second].adoptValue(member.disownValue());
  }
  if (positions.size() == members.size()) return;
  auto merged = parsed.disownObject();
  merged.truncate(static_cast<capnp::uint>(positions.size()));
  parsed.adoptObject(kj::mv(merged));
}

std::string encode_json_directly(capnp::DynamicStruct::Reader value) {
  std::string out;
  direct_encoder{out}.add_struct(value);
  return out;
}

}  // namespace posthorn
// NOLINTEND(misc-no-recursion)
