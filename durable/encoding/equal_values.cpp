#include "durable/encoding/equal_values.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

#include <cstdint>
#include <cstring>
#include <utility>

namespace posthorn {

namespace {

bool same_value(const capnp::DynamicValue::Reader& a, const capnp::DynamicValue::Reader& b,
                bool is_in_default);

// A struct may contain itself, and then has defaults at every depth. So two missing pointers are equal unseen, and an
// explicit default inside of another counts as a difference.
bool same_field(const capnp::DynamicStruct::Reader& a, const capnp::DynamicStruct::Reader& b,
                capnp::StructSchema::Field field, bool is_in_default) {
  const auto proto = field.getProto();
  if (proto.isSlot() && (proto.getSlot().getType().isStruct() || proto.getSlot().getType().isList())) {
    const bool has_a = a.has(field), has_b = b.has(field);
    if (!has_a && !has_b) return true;
    if (has_a != has_b && proto.getSlot().getHadExplicitDefault() && std::exchange(is_in_default, true))
      return false;
  }
  return same_value(a.get(field), b.get(field), is_in_default);
}

bool same_struct(const capnp::DynamicStruct::Reader& a, const capnp::DynamicStruct::Reader& b,
                 bool is_in_default) {
  const auto schema = a.getSchema();
  for (const auto field : schema.getNonUnionFields()) {
    if (!same_field(a, b, field, is_in_default)) return false;
  }
  if (schema.getUnionFields().size() == 0) return true;
  const auto of_a = a.which(), of_b = b.which();
  // A variant that this program does not know cannot be looked into.
  if (of_a == nullptr || of_b == nullptr) return false;
  bool same = false;
  KJ_IF_MAYBE (field_a, of_a) {
    KJ_IF_MAYBE (field_b, of_b) {
      same = *field_a == *field_b && same_field(a, b, *field_a, is_in_default);
    }
  }
  return same;
}

bool same_list(const capnp::DynamicList::Reader& a, const capnp::DynamicList::Reader& b, bool is_in_default) {
  if (a.size() != b.size()) return false;
  for (capnp::uint i = 0; i < a.size(); ++i) {
    if (!same_value(a[i], b[i], is_in_default)) return false;
  }
  return true;
}

bool same_value(const capnp::DynamicValue::Reader& a, const capnp::DynamicValue::Reader& b,
                bool is_in_default) {
  using value = capnp::DynamicValue;
  if (a.getType() != b.getType()) return false;
  switch (a.getType()) {
    case value::UNKNOWN:
    case value::VOID: return true;
    case value::BOOL: return a.as<bool>() == b.as<bool>();
    case value::INT: return a.as<std::int64_t>() == b.as<std::int64_t>();
    case value::UINT: return a.as<std::uint64_t>() == b.as<std::uint64_t>();
    case value::FLOAT: {
      const auto x = a.as<double>(), y = b.as<double>();
      return std::memcmp(&x, &y, sizeof x) == 0;
    }
    case value::TEXT: return a.as<capnp::Text>() == b.as<capnp::Text>();
    case value::DATA: return a.as<capnp::Data>() == b.as<capnp::Data>();
    case value::LIST: return same_list(a.as<capnp::DynamicList>(), b.as<capnp::DynamicList>(), is_in_default);
    case value::ENUM: return a.as<capnp::DynamicEnum>().getRaw() == b.as<capnp::DynamicEnum>().getRaw();
    case value::STRUCT:
      return same_struct(a.as<capnp::DynamicStruct>(), b.as<capnp::DynamicStruct>(), is_in_default);
    case value::CAPABILITY: return true;
    case value::ANY_POINTER: return a.as<capnp::AnyPointer>() == b.as<capnp::AnyPointer>();
  }
  return false;
}

}  // namespace

bool equal_values(const capnp::DynamicValue::Reader& a, const capnp::DynamicValue::Reader& b) {
  return same_value(a, b, /*is_in_default=*/false);
}

}  // namespace posthorn
