#include "durable/turns/typed_kind.hpp"

#include "durable/encoding/equal_values.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"

#include <capnp/dynamic.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <climits>

namespace posthorn {

namespace {

// Copies the root of a flat message into `to`. Without bytes, the root has the defaults of its schema.
capnp::DynamicStruct::Reader load_struct(capnp::StructSchema schema, capnp::MessageBuilder& to,
                                         std::span<const std::byte> stored) {
  if (stored.empty()) return to.initRoot<capnp::DynamicStruct>(schema).asReader();
  auto words = kj::heapArray<capnp::word>(stored.size() / sizeof(capnp::word));
  std::copy_n(stored.data(), words.asBytes().size(), reinterpret_cast<std::byte*>(words.begin()));
  capnp::FlatArrayMessageReader reader{words, {UINT64_MAX, INT_MAX}};
  to.setRoot(reader.getRoot<capnp::DynamicStruct>(schema));
  return to.getRoot<capnp::DynamicStruct>(schema).asReader();
}

actor_kind::printer json_printer(capnp::StructSchema schema) {
  return [schema](std::span<const std::byte> stored) -> std::string {
    if (!stored.empty()) return json_body_of(schema, stored);
    return json_body_of(
        schema, flat_body(schema, std::as_bytes(std::span{std::string_view{"{}"}}), body_format::json));
  };
}

}  // namespace

void set_state_schema(actor_kind& kind, capnp::StructSchema state) {
  kind.state_type = state.getProto().getId();
  kind.print_state = json_printer(state);
  kind.parse_state = [state](std::span<const std::byte> json) {
    return flat_body(state, json, body_format::json);
  };
  kind.journal.load_state = [state](capnp::MessageBuilder& to, std::span<const std::byte> stored) {
    load_struct(state, to, stored);
  };
  kind.journal.same_state = [state](std::span<const std::byte> a, std::span<const std::byte> b) {
    if (std::ranges::equal(a, b)) return true;
    capnp::MallocMessageBuilder of_a;
    capnp::MallocMessageBuilder of_b;
    return equal_values(load_struct(state, of_a, a), load_struct(state, of_b, b));
  };
}

void add_printed_type(actor_kind& kind, const std::string& type, capnp::StructSchema schema) {
  kind.type_names[type] = struct_name(schema);
  kind.message_printers[type] = json_printer(schema);
}

actor_kind::form form_of(const std::shared_ptr<const capnp::StructSchema>& schema) {
  const auto check = [schema](std::span<const std::byte> body) {
    (void)flat_body(*schema, body, body_format::json);
  };
  return {check, schema};
}

bool is_routed_by_id(const actor_kind& kind, std::string_view type, std::string_view id) {
  const auto name = kind.type_names.find(id);
  return name != kind.type_names.end() && name->second == type && id != type && kind.forms.contains(id);
}

result<void> check_unambiguous(const actor_kind& kind, std::string_view type) {
  std::string choices;
  for (auto at = kind.forms.lower_bound("0x"); at != kind.forms.end() && at->first.starts_with("0x"); ++at) {
    const auto& schema = at->second.schema;
    if (!schema || struct_name(*schema) != type) continue;
    choices +=
        (choices.empty() ? "" : " or ") + at->first + " (" + schema->getProto().getDisplayName().cStr() + ')';
  }
  if (choices.empty() || type == kind.workflow_input) return {};
  return refused("the kind '" + kind.name + "' has several messages with the name '" + std::string{type} +
                 "': use the type " + choices);
}

}  // namespace posthorn
