#include "posthorn/durable.hpp"

#include "access/service_manifest.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/typed_kind.hpp"

#include <capnp/any.h>

namespace posthorn::detail {

std::shared_ptr<actor_kind> make_kind(std::string name, capnp::StructSchema state) {
  auto kind = std::make_shared<actor_kind>();
  kind->name = std::move(name);
  set_state_schema(*kind, state);
  return kind;
}

void add_type(actor_kind& kind, const std::string& type, capnp::StructSchema schema) {
  add_printed_type(kind, type, schema);
}

void add_handler(actor_kind& kind, const std::string& type, capnp::StructSchema schema,
                 const actor_kind::handler& run) {
  add_type(kind, type, schema);
  const auto name = name_of(schema);
  kind.type_names[name] = name;
  const auto form = form_of(std::make_shared<const capnp::StructSchema>(schema));
  auto& named = kind.forms[name];
  if (const auto other = named.schema ? type_text(named.schema->getProto().getId()) : type; other != type) {
    kind.forms[other] = named;
    kind.forms[type] = form;
  }
  named = form;
  kind.handlers[type] = run;
  kind.handlers[name] = run;
  if (const auto clear = check_unambiguous(kind, name); !clear) {
    kind.handlers[name] = [why = clear.error().text](raw_turn&, std::span<const std::byte>, body_format) {
      throw unreadable_message{why};
    };
  }
  kind.queries.erase(type);
  kind.queries.erase(name);
}

void set_reply_type(actor_kind& kind, capnp::StructSchema request, capnp::StructSchema reply) {
  const auto schema = std::make_shared<const capnp::StructSchema>(reply);
  kind.forms.at(name_of(request)).reply_schema = schema;
  if (const auto own = kind.forms.find(type_text(request.getProto().getId())); own != kind.forms.end())
    own->second.reply_schema = schema;
}

void add_list(actor_kind& kind, const std::string& name, actor_kind::indexer entry_of) {
  kind.indexes[list_mark + name] = std::move(entry_of);
}

output_rule output_rule_of(const output_options& options, bool is_text) {
  return {options.keep.value().count(), options.size_max, is_text ? R"({"type":"string"})" : ""};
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
