// The parts of a kind that follow from its Cap'n Proto schemas, whether those are compiled or come from a manifest.
//
// Ownership   the schemas must outlive the kind.
#pragma once

#include "durable/kinds/actor_kind.hpp"

#include <capnp/schema.h>

#include <memory>
#include <string>

namespace posthorn {

// Sets the type of the states, and how they are printed, loaded and compared.
void set_state_schema(actor_kind& kind, capnp::StructSchema state);
// Registers the name of a message or event, and how it is printed.
void add_printed_type(actor_kind& kind, const std::string& type, capnp::StructSchema schema);
[[nodiscard]] actor_kind::form form_of(const std::shared_ptr<const capnp::StructSchema>& schema);
// Structs that share a name also have a form under their id. Returns `refused`, with the choices, if `type` is such a
// name. The name of a workflow's input always means that input.
[[nodiscard]] result<void> check_unambiguous(const actor_kind& kind, std::string_view type);
// Returns true if `type` is a shared name, and `id` is that of one of its structs.
[[nodiscard]] bool is_routed_by_id(const actor_kind& kind, std::string_view type, std::string_view id);

}  // namespace posthorn
