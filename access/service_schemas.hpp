// The Cap'n Proto structs of one release of a service: docs/internals/worker-protocol.md#schemas.
//
// A worker is not trusted, and Cap'n Proto's loader checks too little. So a manifest describes only names and layouts, and
// the node builds the schemas itself. Each release has its own loader.
//
// Threads   any. It does not change.
#pragma once

#include "base/result.hpp"

#include <capnp/schema-loader.h>
#include <boost/json/value.hpp>

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class service_schemas {
public:
  static constexpr std::size_t types_max = 4096;
  // They are in the order of capnp::schema::Type::Which.
  static constexpr std::array<std::string_view, 14> plain_types{
      "Void",   "Bool",   "Int8",   "Int16",   "Int32",   "Int64", "UInt8",
      "UInt16", "UInt32", "UInt64", "Float32", "Float64", "Text",  "Data"};
  using struct_map = std::map<std::uint64_t, capnp::StructSchema>;

  // Returns `refused` if the description is invalid.
  [[nodiscard]] static result<std::shared_ptr<const service_schemas>> load(
      const boost::json::value& description);

  // The schemas live as long as this object.
  [[nodiscard]] const struct_map& structs() const noexcept { return structs_; }
  [[nodiscard]] const std::string& description() const noexcept { return description_; }

private:
  capnp::SchemaLoader loader_;
  struct_map structs_;
  std::string description_;
};

// Returns 0x and 16 hexadecimal digits.
[[nodiscard]] std::string schema_id_text(std::uint64_t id);
// Returns nullopt for any other string, and for a number without the highest bit, which every id of Cap'n Proto has.
[[nodiscard]] std::optional<std::uint64_t> parse_schema_id(std::string_view text);

}  // namespace posthorn
