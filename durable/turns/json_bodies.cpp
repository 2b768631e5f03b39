#include "durable/turns/json_bodies.hpp"

#include "base/readable_text.hpp"
#include "durable/encoding/direct_json.hpp"
#include "durable/encoding/exact_integers.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "mailbox/message/properties.hpp"

#include <capnp/any.h>
#include <capnp/compat/json.h>
#include <capnp/dynamic.h>
#include <capnp/serialize.h>

#include <array>
#include <limits>
#include <stdexcept>

namespace posthorn {

namespace {

// `check_tree` has passed the message. The vector's memory is aligned for words.
capnp::FlatArrayMessageReader checked_reader(const std::vector<std::byte>& flat) {
  return capnp::FlatArrayMessageReader{
      {reinterpret_cast<const capnp::word*>(flat.data()), flat.size() / sizeof(capnp::word)},
      {std::numeric_limits<std::uint64_t>::max(), std::numeric_limits<int>::max()}};
}

// Other languages write null for a missing value, which the codec refuses. A field without a name counts as unknown.
// `json_nesting_max` bounds the recursion.
void hide_null_fields(capnp::JsonValue::Builder value, capnp::Type type) {  // NOLINT(misc-no-recursion)
  if (value.isArray() && type.isList()) {
    for (const auto element : value.getArray()) hide_null_fields(element, type.asList().getElementType());
  }
  if (!value.isObject() || !type.isStruct()) return;
  for (auto member : value.getObject()) {
    KJ_IF_MAYBE (field, type.asStruct().findFieldByName(member.getName().asReader())) {
      if (member.getValue().isNull() && !field->getType().isVoid()) member.setName("");
      hide_null_fields(member.getValue(), field->getType());
    }
  }
}

// With a wide struct, a few bytes in one format become kilobytes in the other.
constexpr std::size_t conversion_memory_max = std::size_t{256} << 20U;

class bounded_builder final : public capnp::MallocMessageBuilder {
public:
  using MallocMessageBuilder::MallocMessageBuilder;

  kj::ArrayPtr<capnp::word> allocateSegment(capnp::uint words_min) override {
    if ((words_ + words_min) * sizeof(capnp::word) > conversion_memory_max)
      throw std::length_error{"it needs too much memory"};
    auto segment = MallocMessageBuilder::allocateSegment(words_min);
    words_ += segment.size();
    return segment;
  }

private:
  std::size_t words_ = 0;
};

// Adds an estimate of the memory that the codec needs for the value, and throws beyond the limit.
void add_json_memory(const capnp::DynamicValue::Reader& value, std::size_t& sum) {
  constexpr std::size_t per_value = 32;
  sum += per_value;
  if (value.getType() == capnp::DynamicValue::DATA) {
    sum += value.as<capnp::Data>().size() * per_value;
  } else if (value.getType() == capnp::DynamicValue::ENUM) {
    KJ_IF_MAYBE (known, value.as<capnp::DynamicEnum>().getEnumerant())
      sum += known->getProto().getName().size();
  } else if (value.getType() == capnp::DynamicValue::LIST) {
    for (const auto element : value.as<capnp::DynamicList>()) add_json_memory(element, sum);
  } else if (value.getType() == capnp::DynamicValue::STRUCT) {
    const auto all = value.as<capnp::DynamicStruct>();
    for (const auto field : all.getSchema().getFields()) {
      sum += field.getProto().getName().size();
      if (all.has(field)) add_json_memory(all.get(field), sum);
    }
  }
  if (sum > conversion_memory_max) throw turn_error{"a message needs too much memory in JSON"};
}

// The name of a compiled struct starts with its file.
bool is_from_manifest(capnp::StructSchema schema) {
  return schema.getProto().getDisplayName().findFirst(':') == nullptr;
}

}  // namespace

unknown_fields unknown_fields_of(const envelope& message) {
  const auto properties = message.properties();
  const bool is_from_turn = text_property(properties, property::app_id) == requests::turn_app_id ||
                            text_property(properties, property::type) == requests::result_type;
  return is_from_turn ? unknown_fields::ignore : unknown_fields::refuse;
}

void decode_json_body(capnp::StructSchema schema, std::span<const std::byte> body, capnp::MessageBuilder& to,
                      unknown_fields unknown) {
  const std::string_view text{reinterpret_cast<const char*>(body.data()), body.size()};
  if (const auto checked = check_json_depth(text); !checked) {
    throw unreadable_message{"the body, JSON for '" + struct_name(schema) + "', " + checked.error().text};
  }
  try {
    if (decode_json_directly(schema, text, unknown == unknown_fields::ignore, to)) return;
    capnp::JsonCodec json;
    json.setRejectUnknownFields(unknown == unknown_fields::refuse);
    json.setMaxNestingDepth(json_nesting_max + 1);
    capnp::MallocMessageBuilder parsed;
    auto value = parsed.initRoot<capnp::JsonValue>();
    json.decodeRaw(kj::ArrayPtr<const char>{text.data(), text.size()}, value);
    keep_integers_exact(text, value, schema);
    merge_repeated_keys(value);
    if (unknown == unknown_fields::ignore) hide_null_fields(value, schema);
    json.decode(value.asReader(), to.initRoot<capnp::DynamicStruct>(schema));
  } catch (const std::exception& e) {
    // KJ's `what` has stack addresses, which a caller must not get.
    const auto* const from_kj = dynamic_cast<const kj::Exception*>(&e);
    throw unreadable_message{"the body is not valid JSON for '" + struct_name(schema) +
                             "': " + (from_kj != nullptr ? from_kj->getDescription().cStr() : e.what())};
  }
}

std::vector<std::byte> flat_body(capnp::StructSchema schema, std::span<const std::byte> body,
                                 body_format format, unknown_fields unknown) {
  if (format == body_format::json) {
    // Allocating the first segment took 1 % of the CPU time of a call over HTTP.
    alignas(capnp::word) std::array<std::byte, capnp::SUGGESTED_FIRST_SEGMENT_WORDS * sizeof(capnp::word)>
        first{};
    bounded_builder builder{
        kj::arrayPtr(reinterpret_cast<capnp::word*>(first.data()), capnp::SUGGESTED_FIRST_SEGMENT_WORDS)};
    decode_json_body(schema, body, builder, unknown);
    const auto words = capnp::messageToFlatArray(builder);
    const auto bytes = std::as_bytes(std::span{words.begin(), words.size()});
    return {bytes.begin(), bytes.end()};
  }
  std::vector<std::byte> out{body.begin(), body.end()};
  const auto unreadable = [&](const std::string& why) {
    return unreadable_message{"the message of type '" + struct_name(schema) + "' " + why};
  };
  if (const auto checked = check_tree(out); !checked) throw unreadable(checked.error().text);
  try {
    (void)checked_reader(out).getRoot<capnp::AnyStruct>();
  } catch (const std::exception&) {
    throw unreadable("has no struct as its root");
  }
  return out;
}

std::string json_body_of(capnp::StructSchema schema, std::span<const std::byte> flat) {
  const std::vector<std::byte> aligned{flat.begin(), flat.end()};
  if (const auto checked = check_tree(aligned, json_nesting_max); !checked)
    throw turn_error{"a reply of type '" + struct_name(schema) + "' in JSON " + checked.error().text};
  auto reader = checked_reader(aligned);
  const auto root = reader.getRoot<capnp::DynamicStruct>(schema);
  if (std::size_t memory = 0; is_from_manifest(schema)) add_json_memory(root, memory);
  auto text = encode_json_directly(root);
  if (!is_utf8(text))
    throw turn_error{"a Text field of '" + struct_name(schema) +
                     "' is not UTF-8, so it cannot be JSON: keep whole characters, or use Data"};
  return text;
}

void reply_in_format(raw_turn& turn, const reply_address& caller, capnp::StructSchema schema,
                     std::span<const std::byte> flat, raw_turn::reply_way way) {
  if (!caller.is_json) return turn.reply_raw(caller, {type_text(schema.getProto().getId()), flat}, way);
  const auto text = json_body_of(schema, flat);
  turn.reply_raw(caller, {struct_name(schema), std::as_bytes(std::span{text}), body_format::json}, way);
}

}  // namespace posthorn
