#include "durable/workflows/value_layout.hpp"

#include "base/json_parse.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/workflows/value_digest.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <capnp/dynamic.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <optional>
#include <vector>

// The nesting of groups in a schema, or else `check_tree`, bounds each recursion.
// NOLINTBEGIN(misc-no-recursion)
namespace posthorn::workflows {

namespace {

constexpr std::size_t layout_hash_size = 4, layout_field_size = 2 * layout_hash_size;

std::string layout_hash(std::string_view text) {
  const auto hash = lasting_hash(text);
  const auto digits = type_text(hash ^ hash >> 32U);
  return digits.substr(digits.size() - layout_hash_size);
}

struct layout_field {
  std::string name{}, shape{};
  std::optional<capnp::Schema> nested{};  // the struct or enum that it contains
};

layout_field layout_of_slot(capnp::StructSchema::Field field) {
  const auto proto = field.getProto();
  const auto slot = proto.getSlot();
  // An existing field may become the first member of a new union.
  const auto variant = proto.getDiscriminantValue() == capnp::schema::Field::NO_DISCRIMINANT
                           ? 0
                           : proto.getDiscriminantValue();
  layout_field out{proto.getName(), std::to_string(slot.getOffset()) + ' ' + std::to_string(variant) + ' ' +
                                        std::to_string(content_hash(slot.getDefaultValue()))};
  for (auto type = field.getType();; type = type.asList().getElementType()) {
    out.shape += ' ' + std::to_string(static_cast<unsigned>(type.which()));
    if (type.isStruct()) out.nested = type.asStruct();
    if (type.isEnum()) out.nested = type.asEnum();
    if (!type.isList()) return out;
  }
}

// The fields of a group have ordinals of their struct.
void add_layout_slots(capnp::StructSchema of, std::vector<layout_field>& to) {
  for (const auto field : of.getFields()) {
    if (field.getProto().isGroup()) {
      add_layout_slots(field.getType().asStruct(), to);
      continue;
    }
    const std::size_t ordinal = field.getProto().getOrdinal().getExplicit();
    to.resize(std::max(to.size(), ordinal + 1));
    to[ordinal] = layout_of_slot(field);
  }
}

// Returns the fields or enumerants by their ordinals.
std::vector<layout_field> layout_fields(capnp::Schema schema) {
  std::vector<layout_field> out;
  if (schema.getProto().isEnum()) {
    for (const auto one : schema.asEnum().getEnumerants()) out.push_back({one.getProto().getName()});
  } else {
    add_layout_slots(schema.asStruct(), out);
  }
  return out;
}

std::optional<capnp::Schema> schema_at(capnp::Schema root, std::string_view path) {
  std::optional out{root};
  while (out && !path.empty()) {
    std::size_t ordinal = SIZE_MAX;
    std::from_chars(path.data(), path.data() + path.size(), ordinal);
    path.remove_prefix(std::min(path.find('.'), path.size() - 1) + 1);
    const auto fields = layout_fields(*out);
    out = ordinal < fields.size() ? fields[ordinal].nested : std::nullopt;
  }
  return out;
}

void compare_layout_fields(std::string_view noted, capnp::Schema schema, layout_change& to) {
  const auto fields = layout_fields(schema);
  const auto count = noted.size() / layout_field_size;
  const auto name_at = [noted](std::size_t at) {
    return noted.substr(at * layout_field_size, layout_hash_size);
  };
  const auto in_words = [&schema](const layout_field& field) {
    return std::string{schema.getShortDisplayName().cStr()} + '.' + field.name;
  };
  to.lacks_fields = to.lacks_fields || count > fields.size();
  for (std::size_t at = 0; at < std::min(count, fields.size()); ++at) {
    const auto shape = noted.substr(at * layout_field_size + layout_hash_size, layout_hash_size);
    if (shape != layout_hash(fields[at].shape) && to.retyped.empty()) to.retyped = in_words(fields[at]);
    if (name_at(at) == layout_hash(fields[at].name)) continue;
    // A rename is harmless, unless another field has taken the old name.
    for (std::size_t other = 0; other < fields.size() && to.renumbered.empty(); ++other) {
      if (name_at(at) == layout_hash(fields[other].name) && (other >= count || name_at(other) != name_at(at)))
        to.renumbered = in_words(fields[other]);
    }
  }
}

void clear_field_bits(std::vector<kj::byte>& data, std::size_t offset, std::size_t width) {
  constexpr std::size_t byte_width = 8;
  for (auto bit = offset * width; bit < (offset + 1) * width && bit / byte_width < data.size(); ++bit)
    data[bit / byte_width] &= static_cast<kj::byte>(~(1U << bit % byte_width));
}

void clear_known_bits(capnp::StructSchema of, std::vector<kj::byte>& data) {
  // By `schema::Type::Which`, from Void to Enum.
  constexpr std::array<std::size_t, 16> widths{0, 1, 8, 16, 32, 64, 8, 16, 32, 64, 32, 64, 0, 0, 0, 16};
  const auto layout = of.getProto().getStruct();
  if (layout.getDiscriminantCount() != 0)
    clear_field_bits(data, layout.getDiscriminantOffset(), widths.back());
  for (const auto field : of.getFields()) {
    const std::size_t type = field.getType().which();
    if (field.getProto().isGroup()) {
      clear_known_bits(field.getType().asStruct(), data);
    } else if (type < widths.size()) {
      clear_field_bits(data, field.getProto().getSlot().getOffset(), widths.at(type));
    }
  }
}

bool has_unknown_data(const capnp::DynamicStruct::Reader& value) {
  const auto sections = value.as<capnp::AnyStruct>();
  std::vector<kj::byte> data{sections.getDataSection().begin(), sections.getDataSection().end()};
  clear_known_bits(value.getSchema(), data);
  const auto pointers = sections.getPointerSection();
  for (unsigned at = value.getSchema().getProto().getStruct().getPointerCount(); at < pointers.size(); ++at) {
    if (content_hash(pointers[at]) != 0) return true;
  }
  return std::ranges::any_of(data, [](kj::byte one) { return one != 0; });
}

bool has_unknown_parts(const capnp::DynamicValue::Reader& value) {
  if (value.getType() == capnp::DynamicValue::ENUM)
    return value.as<capnp::DynamicEnum>().getEnumerant() == nullptr;
  if (value.getType() == capnp::DynamicValue::LIST) {
    for (const auto element : value.as<capnp::DynamicList>()) {
      if (has_unknown_parts(element)) return true;
    }
  }
  if (value.getType() != capnp::DynamicValue::STRUCT) return false;
  const auto all = value.as<capnp::DynamicStruct>();
  const auto schema = all.getSchema();
  if (schema.getUnionFields().size() != 0 && all.which() == nullptr) return true;
  if (!schema.getProto().getStruct().getIsGroup() && has_unknown_data(all)) return true;
  for (const auto field : schema.getFields()) {
    if (all.has(field) && has_unknown_parts(all.get(field))) return true;
  }
  return false;
}

}  // namespace

std::string layout_note(capnp::StructSchema schema) {
  struct place {
    std::string path;
    std::vector<capnp::Schema> types;  // from the root to its own
  };
  std::vector<place> places{{"", {schema}}};
  std::string out = R"({"layout":{)";
  for (std::size_t next = 0, left = layout_fields_max; next < places.size() && left != 0; ++next) {
    const auto here = places[next];
    const auto fields = layout_fields(here.types.back());
    out += (next == 0 ? "\"" : ",\"") + here.path + "\":\"";
    for (std::size_t at = 0; at < fields.size() && left != 0; ++at, --left) {
      const auto& field = fields[at];
      out += layout_hash(field.name) + layout_hash(field.shape);
      if (!field.nested || std::find(here.types.begin(), here.types.end(), *field.nested) != here.types.end())
        continue;
      places.push_back({(next == 0 ? "" : here.path + '.') + std::to_string(at), here.types});
      places.back().types.push_back(*field.nested);
    }
    out += '"';
  }
  return out + "}}";
}

layout_change compare_layout(std::string_view note, capnp::StructSchema schema) {
  layout_change out;
  const auto parsed = parse_json(note, 2).value;
  const auto* const layout = parsed.is_object() ? parsed.get_object().if_contains("layout") : nullptr;
  if (layout == nullptr || !layout->is_object()) return out;
  for (const auto& [path, fields] : layout->get_object()) {
    const auto part = fields.is_string() ? schema_at(schema, path) : std::nullopt;
    if (part) compare_layout_fields(fields.get_string(), *part, out);
  }
  return out;
}

bool has_unknown_fields(const value& recorded, capnp::StructSchema schema) try {
  auto message = record_reader(recorded.body);
  return has_unknown_parts(message.getRoot<capnp::DynamicStruct>(schema));
} catch (const kj::Exception&) {
  return true;  // A pointer has another type than its field.
}

}  // namespace posthorn::workflows
// NOLINTEND(misc-no-recursion)
