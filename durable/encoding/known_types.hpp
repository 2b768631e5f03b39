// The Cap'n Proto structs that this program uses with Posthorn, so that errors, spans and the histories of
// workflows can show names and fields instead of ids. The typed API registers them before `main` starts.
//
// Threads   any.
#pragma once

#include <capnp/schema.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class service_schemas;

// Returns true, so that it can initialize a variable.
bool register_type(capnp::StructSchema schema, bool is_signal = false);
// Looks in this program, and then in the stored services. A deploy frees the schemas of those, so use the result at once.
[[nodiscard]] std::optional<capnp::StructSchema> find_type(std::uint64_t id);
// Returns the types of this program alone.
[[nodiscard]] std::vector<capnp::StructSchema> registered_types();
// Replaces the schemas of the services that one node has stored. The first that has an id describes it.
void set_service_types(const void* node, std::vector<std::shared_ptr<const service_schemas>> schemas);
// Returns the types for which some workflow of this program waits.
[[nodiscard]] std::vector<capnp::StructSchema> signal_types();

// Returns a struct's name without its file and enclosing scope.
[[nodiscard]] std::string struct_name(capnp::StructSchema schema);
// Returns the `type` property for an id: 0x and 16 hexadecimal digits.
[[nodiscard]] std::string type_text(std::uint64_t id);
// Returns the struct's name for a `type` property that is a known id, and otherwise the property itself.
[[nodiscard]] std::string readable_type(std::string_view type);

}  // namespace posthorn
