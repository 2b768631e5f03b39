#include "posthorn/slim/durable.hpp"

#include "durable/encoding/equal_values.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/encoding/schema_fields.hpp"
#include "durable/turns/json_bodies.hpp"

#include <capnp/any.h>
#include <capnp/compat/json.h>
#include <capnp/dynamic.h>

#include <algorithm>

namespace posthorn::detail {

namespace {

// Copies the root of a flat message into `to`. Without bytes, the root has the defaults of its schema.
capnp::DynamicStruct::Reader load_struct(capnp::StructSchema schema, capnp::MessageBuilder& to,
                                         std::span<const std::byte> stored) {
  if (stored.empty()) return to.initRoot<capnp::DynamicStruct>(schema).asReader();
  const auto words = aligned_words(stored);
  capnp::FlatArrayMessageReader reader{words, without_limits()};
  to.setRoot(reader.getRoot<capnp::DynamicStruct>(schema));
  return to.getRoot<capnp::DynamicStruct>(schema).asReader();
}

actor_kind::printer json_printer(capnp::StructSchema schema) {
  return [schema](std::span<const std::byte> stored) -> std::string {
    if (const auto checked = stored.empty() ? result<void>{} : check_tree(stored, json_nesting_max); !checked)
      throw unreadable_message{"it " + checked.error().text};
    capnp::MallocMessageBuilder builder;
    const capnp::DynamicValue::Reader root = load_struct(schema, builder, stored);
    return capnp::JsonCodec{}.encode(root, capnp::Type{schema}).cStr();
  };
}

}  // namespace

std::shared_ptr<actor_kind> make_kind(std::string name, capnp::StructSchema state) {
  auto kind = std::make_shared<actor_kind>();
  kind->name = std::move(name);
  kind->state_type = state.getProto().getId();
  kind->print_state = json_printer(state);
  kind->journal.load_state = [state](capnp::MessageBuilder& to, std::span<const std::byte> stored) {
    load_struct(state, to, stored);
  };
  kind->journal.same_state = [state](std::span<const std::byte> a, std::span<const std::byte> b) {
    if (std::ranges::equal(a, b)) return true;
    capnp::MallocMessageBuilder of_a;
    capnp::MallocMessageBuilder of_b;
    return equal_values(load_struct(state, of_a, a), load_struct(state, of_b, b));
  };
  return kind;
}

void add_type(actor_kind& kind, const std::string& type, capnp::StructSchema schema) {
  kind.type_names[type] = name_of(schema);
  kind.message_printers[type] = json_printer(schema);
}

void add_handler(actor_kind& kind, const std::string& type, capnp::StructSchema schema,
                 const actor_kind::handler& run) {
  add_type(kind, type, schema);
  const auto name = name_of(schema);
  kind.type_names[name] = name;
  kind.forms[name] = {describe_fields(schema),
                      [schema](std::span<const std::byte> body) {
                        capnp::MallocMessageBuilder unused;
                        read_json(schema, body, unused);
                      },
                      std::make_shared<const capnp::StructSchema>(schema)};
  kind.handlers[type] = run;
  kind.handlers[name] = run;
  kind.queries.erase(type);
  kind.queries.erase(name);
}

void set_reply_type(actor_kind& kind, capnp::StructSchema request, capnp::StructSchema reply) {
  kind.forms.at(name_of(request)).reply_schema = std::make_shared<const capnp::StructSchema>(reply);
}

void read_json(capnp::StructSchema schema, std::span<const std::byte> body, capnp::MessageBuilder& to,
               unknown_fields unknown) {
  decode_json_body(schema, body, to, unknown);
}

std::unique_ptr<capnp::FlatArrayMessageReader> read_flat(capnp::StructSchema schema,
                                                         const kj::Array<capnp::word>& words) {
  std::unique_ptr<capnp::FlatArrayMessageReader> reader;
  try {
    reader = std::make_unique<capnp::FlatArrayMessageReader>(words, without_limits());
    if (is_shallow_struct(bytes_of(words))) return reader;
    (void)reader->getRoot<capnp::AnyStruct>();
  } catch (const std::exception& e) {
    throw unreadable_message{"the body is not a Cap'n Proto message of type '" + name_of(schema) +
                             "': " + e.what()};
  }
  if (const auto checked = check_tree(bytes_of(words)); !checked) {
    throw turn_error{"the message of type '" + name_of(schema) + "' " + checked.error().text};
  }
  return reader;
}

}  // namespace posthorn::detail
