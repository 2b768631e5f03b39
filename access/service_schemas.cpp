#include "access/service_schemas.hpp"

#include "access/manifest_part.hpp"
#include "base/base64.hpp"
#include "base/json_text.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <bitset>
#include <charconv>
#include <cstring>

namespace posthorn {
namespace {

constexpr std::int64_t struct_fields_max = 512, schema_depth_max = 8;

// These names appear in JSON, in URLs and in generated code without escapes.
std::string checked_identifier(const manifest_part& in, std::string_view name, bool is_scoped = false) {
  constexpr std::size_t size_max = 200;
  const auto fits = [is_scoped](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_' ||
           (is_scoped && (c == '.' || c == '$'));
  };
  const auto last = name.substr(name.rfind('.') + 1);
  if (last.empty() || last.front() <= '9' || name.size() > size_max ||
      !std::all_of(name.begin(), name.end(), fits))
    in.fail(name, "must be an identifier of at most " + std::to_string(size_max) + " characters");
  return std::string{name};
}

// `Type` and `Value` of Cap'n Proto have the same union.
void select_union_member(capnp::DynamicStruct::Builder of, std::size_t which) {
  of.clear(of.getSchema().getUnionFields()[static_cast<unsigned>(which)]);
}

// Cap'n Proto reads a default without checks later, so it gets a copy that was read with them.
void set_field_default(const manifest_part& from, capnp::schema::Field::Slot::Builder to) {
  if (!from.has("default")) return select_union_member(to.initDefaultValue(), to.getType().which());
  const auto bytes = octets_of_base64(from.text("default"), base64_form::strict).value_or("");
  if (bytes.empty() || bytes.size() % sizeof(capnp::word) != 0)
    from.fail("default", "must be a flat message in Base64");
  auto words = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
  std::memcpy(words.asBytes().begin(), bytes.data(), bytes.size());
  capnp::FlatArrayMessageReader reader{words, {.traversalLimitInWords = 2 * words.size()}};
  to.setDefaultValue(reader.getRoot<capnp::schema::Value>());
  to.setHadExplicitDefault(true);
}

class schema_builder {
public:
  schema_builder(const manifest_part& all, capnp::SchemaLoader& to) : all_{all}, loader_{to} {}

  // The loader checks the offsets against the sizes, the defaults against the types, and that names are unique.
  capnp::Schema add(std::uint64_t id, const manifest_part& from) try {
    const auto name = checked_identifier(from, from.text("name"), /*is_scoped=*/true);
    if (from.has("values")) {
      add_enum(id, name, from);
    } else {
      data_words_ = pointer_count_ = 0;
      field_count_ = 0;
      struct_id_ = id;
      struct_name_ = name;
      from.read_number("dataWords", data_words_, 0, struct_fields_max);
      from.read_number("pointers", pointer_count_, 0, struct_fields_max);
      add_struct(id, name, from, 0);
    }
    return loader_.get(id);
  } catch (const kj::Exception& why) {
    throw invalid_manifest{from.place() + " is invalid: " + why.getDescription().cStr()};
  }

private:
  using pointer_set = std::bitset<struct_fields_max>;

  static capnp::schema::Node::Builder new_node(capnp::MessageBuilder& in, std::uint64_t id,
                                               const std::string& name) {
    auto node = in.initRoot<capnp::schema::Node>();
    node.setId(id);
    node.setDisplayName(name.c_str());
    node.setDisplayNamePrefixLength(static_cast<std::uint32_t>(name.rfind('.') + 1));
    return node;
  }

  void add_enum(std::uint64_t id, const std::string& name, const manifest_part& from) {
    const auto& names = from.array("values");
    if (names.size() > UINT16_MAX) from.fail("values", "is too long");
    capnp::MallocMessageBuilder message;
    auto node = new_node(message, id, name);
    std::uint16_t index = 0;
    for (auto value : node.initEnum().initEnumerants(static_cast<unsigned>(names.size()))) {
      if (!names[index].is_string()) from.fail("values", "must contain only strings");
      value.setName(checked_identifier(from, names[index].get_string()).c_str());
      value.setCodeOrder(index++);
    }
    loader_.load(node);
  }

  // Adds a struct or one of its groups, and returns the pointers that it uses. If two fields outside of a union could
  // share one, printing a nested message would take exponential time.
  pointer_set add_struct(std::uint64_t id, const std::string& name, const manifest_part& from, int depth) {
    const auto& fields = from.array("fields");
    field_count_ += std::ssize(fields);
    if (field_count_ > struct_fields_max || depth > schema_depth_max) {
      from.fail("fields", "exceeds " + std::to_string(struct_fields_max) + " fields or " +
                              std::to_string(schema_depth_max) + " levels of groups: split the struct");
    }
    capnp::MallocMessageBuilder message;
    auto node = new_node(message, id, name);
    auto layout = node.initStruct();
    pointer_set used, outside_union;
    std::uint16_t index = 0, union_size = 0;
    for (auto field : layout.initFields(static_cast<unsigned>(fields.size()))) {
      const manifest_part given{fields[index], "a field of the struct " + in_quotes(name)};
      field.setCodeOrder(index++);
      const auto own = set_field(given, field, depth);
      const bool is_in_union = given.flag("union");
      if ((own & (is_in_union ? outside_union : used)).any())
        given.fail("offset", "belongs to another field");
      used |= own;
      if (is_in_union) {
        field.setDiscriminantValue(union_size++);
      } else {
        outside_union |= own;
      }
    }
    std::uint32_t union_offset = 0;
    from.read_number("unionOffset", union_offset, 0, UINT16_MAX);
    layout.setDiscriminantOffset(union_offset);
    layout.setDiscriminantCount(union_size);
    layout.setDataWordCount(data_words_);
    layout.setPointerCount(pointer_count_);
    layout.setPreferredListEncoding(capnp::schema::ElementSize::INLINE_COMPOSITE);
    layout.setIsGroup(depth != 0);
    if (depth != 0) node.setScopeId(struct_id_);
    loader_.load(node);
    return used;
  }

  pointer_set set_field(const manifest_part& from, capnp::schema::Field::Builder to, int depth) {
    const auto name = checked_identifier(from, from.text("name"));
    to.setName(name.c_str());
    if (from.has("fields")) {
      const auto id = ++last_group_;
      to.initGroup().setTypeId(id);
      return add_struct(id, struct_name_ + '.' + name, from, depth + 1);
    }
    auto slot = to.initSlot();
    auto type = slot.initType();
    set_type(from, type);
    set_field_default(from, slot);
    const bool is_pointer = type.which() >= capnp::schema::Type::TEXT && !type.isEnum();
    std::uint32_t offset = 0;
    from.read_number("offset", offset, 0, is_pointer ? struct_fields_max - 1 : UINT16_MAX);
    slot.setOffset(offset);
    return is_pointer ? pointer_set{}.set(offset) : pointer_set{};
  }

  void set_type(const manifest_part& from, capnp::schema::Type::Builder to) const {
    const auto name = from.text("type");
    int lists = 0;
    from.read_number("lists", lists, 0, name == "AnyPointer" ? 0 : schema_depth_max);
    for (; lists != 0; --lists) to = to.initList().initElementType();
    if (name == "AnyPointer") return select_union_member(to, capnp::schema::Type::ANY_POINTER);
    const auto& plain = service_schemas::plain_types;
    if (const auto* const found = std::find(plain.begin(), plain.end(), name); found != plain.end())
      return select_union_member(to, static_cast<std::size_t>(found - plain.begin()));
    const auto id = parse_schema_id(name);
    if (!id || !all_.has(name.c_str()))
      from.fail("type", "must be a built-in type, or the id of one of the schemas");
    all_.object(name.c_str()).has("values") ? to.initEnum().setTypeId(*id) : to.initStruct().setTypeId(*id);
  }

  const manifest_part& all_;
  capnp::SchemaLoader& loader_;
  std::uint64_t last_group_ = 0;  // no field can name these small ids as its type
  // The groups of a struct share these with it.
  std::uint64_t struct_id_ = 0;
  std::string struct_name_;
  std::uint16_t data_words_ = 0, pointer_count_ = 0;
  std::int64_t field_count_ = 0;
};

}  // namespace

result<std::shared_ptr<const service_schemas>> service_schemas::load(
    const boost::json::value& description) try {
  const manifest_part all{description, "the schemas"};
  if (all.all().size() > types_max)
    return refused("the manifest has more than " + std::to_string(types_max) + " schemas: split the service");
  auto out = std::make_shared<service_schemas>();
  schema_builder builder{all, out->loader_};
  for (const auto& one : all.all()) {
    const auto id = parse_schema_id(one.key());
    if (!id) all.fail(one.key(), "is not an id of Cap'n Proto");
    const auto schema = builder.add(*id, {one.value(), "the schema " + schema_id_text(*id)});
    if (schema.getProto().isStruct()) out->structs_.emplace(*id, schema.asStruct());
  }
  out->description_ = json_text(description);
  return std::shared_ptr<const service_schemas>{std::move(out)};
} catch (const invalid_manifest& why) {
  return refused(why.what());
}

std::string schema_id_text(std::uint64_t id) {
  std::string out = "0x0000000000000000";
  for (auto digit = out.rbegin(); id != 0; id >>= 4U) *digit++ = "0123456789abcdef"[id & 15U];
  return out;
}

std::optional<std::uint64_t> parse_schema_id(std::string_view text) {
  std::uint64_t id = 0;
  if (text.starts_with("0x")) std::from_chars(text.data() + 2, text.data() + text.size(), id, 16);
  return id >> 63U != 0 && text == schema_id_text(id) ? std::optional{id} : std::nullopt;
}

}  // namespace posthorn
