#include "durable/encoding/schema_fields.hpp"

#include "access/service_schemas.hpp"

#include <cstddef>
#include <string_view>

namespace posthorn {
namespace {

// A struct may contain itself, so deeper ones are named without their fields.
constexpr int described_depth_max = 3;
// Beyond this size, further structs and enums are only named, because each level may multiply the text.
constexpr std::size_t described_size_max = std::size_t{64} << 10U;

std::string schema_name_of(const capnp::Type& type) {
  const auto& plain = service_schemas::plain_types;
  if (type.isList()) return "List(" + schema_name_of(type.asList().getElementType()) + ')';
  if (type.isEnum()) return type.asEnum().getShortDisplayName().cStr();
  if (type.isStruct()) return type.asStruct().getShortDisplayName().cStr();
  const auto index = static_cast<std::size_t>(type.which());
  return std::string{index < plain.size() ? plain[index] : "AnyPointer"};
}

// The names in a schema are identifiers, which need no escapes in JSON.
std::string describe_struct(capnp::StructSchema schema, int depth, std::size_t size_before) {
  std::string out;
  for (const auto field : schema.getFields()) {
    const auto type = field.getType();
    if (!out.empty()) out += ',';
    out += R"({"name":")" + std::string{field.getProto().getName().cStr()} + R"(","type":")" +
           schema_name_of(type) + '"';
    if (field.getProto().getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT)
      out += R"(,"in_union":true)";
    const auto size = size_before + out.size();
    if (type.isEnum() && size < described_size_max) {
      std::string values;
      for (const auto value : type.asEnum().getEnumerants())
        values += (values.empty() ? "\"" : ",\"") + std::string{value.getProto().getName().cStr()} + '"';
      out += R"(,"values":[)" + values + ']';
    }
    if (type.isStruct() && depth < described_depth_max && size < described_size_max)
      out += R"(,"fields":)" + describe_struct(type.asStruct(), depth + 1, size);
    out += '}';
  }
  return '[' + out + ']';
}

}  // namespace

std::string describe_fields(capnp::StructSchema schema) { return describe_struct(schema, 1, 0); }

}  // namespace posthorn
