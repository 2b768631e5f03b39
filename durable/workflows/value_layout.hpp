// Finds the changes of a schema that would give a replay other values than the run has read.
//
// A run notes the layout of each struct with the first value that it reads, as {"layout":{PATH:FIELDS,…}}. A path
// lists the ordinals that lead from the root to a struct or an enum. Each of its fields or enumerants has eight
// hexadecimal digits, in the order of their ordinals. Four are a hash of its name, and four of its type, position and
// default. Histories store these notes, so their format must never change.
//
// Threads   any.
#pragma once

#include "durable/workflows/step.hpp"

#include <capnp/schema.h>

#include <string>
#include <string_view>

namespace posthorn::workflows {

// A note covers this many fields and enumerants, those next to the root first.
inline constexpr std::size_t layout_fields_max = 128;

[[nodiscard]] std::string layout_note(capnp::StructSchema schema);

struct layout_change {
  std::string retyped{};      // a field with another type, position or default, such as "Order.cents"
  std::string renumbered{};   // a field or enumerant whose name had another ordinal
  bool lacks_fields = false;  // The note has more fields or enumerants than the schema.
};

// Ignores a note of another format.
[[nodiscard]] layout_change compare_layout(std::string_view note, capnp::StructSchema schema);

// Returns true if a field or an enumerant that the schema lacks is set. The value must have passed `check_tree`.
[[nodiscard]] bool has_unknown_fields(const value& recorded, capnp::StructSchema schema);

}  // namespace posthorn::workflows
