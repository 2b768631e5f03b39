// Describes the fields of a Cap'n Proto struct, so that a form can ask for them. docs/reference/http.md has
// the format.
#pragma once

#include <capnp/schema.h>

#include <string>

namespace posthorn {

// Returns a JSON array with one object for each field.
[[nodiscard]] std::string describe_fields(capnp::StructSchema schema);

}  // namespace posthorn
