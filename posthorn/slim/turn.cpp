#include "posthorn/slim/turn.hpp"

#include "broker/durable/message_tree.hpp"

#include <capnp/compat/json.h>
#include <capnp/dynamic.h>

#include <cstring>

namespace posthorn::detail {

kj::Array<capnp::word> aligned_words(std::span<const std::byte> bytes) {
  auto words = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
  if (words.size() != 0) std::memcpy(words.begin(), bytes.data(), words.size() * sizeof(capnp::word));
  return words;
}

std::string name_of(capnp::StructSchema schema) {
  const std::string display = schema.getProto().getDisplayName();
  return display.substr(display.find_last_of(":.") + 1);
}

kj::Array<capnp::word> checked_words(std::span<const std::byte> bytes, const std::string& type) {
  auto words = aligned_words(bytes);
  if (const auto checked = check_tree(bytes_of(words)); !checked) {
    throw unreadable_message{"the message of type '" + type + "' " + checked.error().text};
  }
  return words;
}

std::string encode_json(capnp::StructSchema schema, capnp::MessageBuilder& message) {
  const auto words = capnp::messageToFlatArray(message);
  if (const auto checked = check_tree(bytes_of(words), json_nesting_max); !checked) {
    throw turn_error{"a reply of type '" + name_of(schema) + "' in JSON " + checked.error().text};
  }
  const capnp::DynamicValue::Reader root = message.getRoot<capnp::DynamicStruct>(schema).asReader();
  return capnp::JsonCodec{}.encode(root, capnp::Type{schema}).cStr();
}

void reply_with(raw_turn& turn, std::string type, capnp::StructSchema schema,
                capnp::MessageBuilder& message) {
  if (turn.format() == body_format::json) {
    const auto text = encode_json(schema, message);
    turn.reply_raw({name_of(schema), std::as_bytes(std::span{text}), body_format::json});
    return;
  }
  const auto words = capnp::messageToFlatArray(message);
  turn.reply_raw({std::move(type), bytes_of(words), body_format::capnp});
}

void set_state(raw_turn& turn, capnp::MessageBuilder& state, bool handed_out) {
  const auto words = capnp::messageToFlatArray(state);
  const auto bytes = bytes_of(words);
  turn.set_state_bytes({bytes.begin(), bytes.end()}, handed_out);
}

}  // namespace posthorn::detail
