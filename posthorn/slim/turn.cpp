#include "posthorn/slim/turn.hpp"

#include "broker/durable/message_tree.hpp"

#include <capnp/compat/json.h>
#include <capnp/dynamic.h>

namespace posthorn::detail {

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

}  // namespace posthorn::detail
