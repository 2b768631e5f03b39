#include "durable/workers/worker_side/schema_description.hpp"

#include "access/service_schemas.hpp"
#include "base/base64.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <boost/json/array.hpp>

#include <map>
#include <vector>

namespace posthorn::workers {
namespace {

std::string default_as_text(capnp::schema::Value::Reader value) {
  capnp::MallocMessageBuilder message;
  message.setRoot(value);
  const auto words = capnp::messageToFlatArray(message);
  return base64_of({words.asChars().begin(), words.asChars().size()});
}

class schema_writer {
public:
  // The uses of a generic struct share one id, so all but the first get another.
  std::string id_of(capnp::Schema schema) {
    for (auto id = schema.getProto().getId();;
         id = lasting_hash(schema_id_text(id)) | std::uint64_t{1} << 63U) {
      const auto [known, is_new] = by_id_.emplace(id, schema);
      if (is_new) order_.push_back(id);
      if (known->second == schema) return schema_id_text(id);
    }
  }

  // Describing a struct may append to `order_`.
  result<boost::json::object> describe_all() {
    boost::json::object out;
    for (std::size_t index = 0; index < order_.size(); ++index) {
      if (index == service_schemas::types_max)
        return refused("the program has more than " + std::to_string(index) +
                       " structs and enums: split the service");
      const auto id = order_[index];
      out[schema_id_text(id)] = describe_type(by_id_.at(id));
    }
    return out;
  }

private:
  boost::json::object describe_type(capnp::Schema schema) {
    const std::string display = schema.getProto().getDisplayName().cStr();
    boost::json::object out{{"name", display.substr(display.rfind(':') + 1)}};
    if (schema.getProto().isEnum()) {
      auto& values = out["values"].emplace_array();
      for (const auto one : schema.asEnum().getEnumerants())
        values.emplace_back(one.getProto().getName().cStr());
      return out;
    }
    out["dataWords"] = std::int64_t{schema.getProto().getStruct().getDataWordCount()};
    out["pointers"] = std::int64_t{schema.getProto().getStruct().getPointerCount()};
    add_fields(schema.asStruct(), out);
    return out;
  }

  void add_fields(capnp::StructSchema of, boost::json::object& to) {
    const auto layout = of.getProto().getStruct();
    if (layout.getDiscriminantCount() != 0) to["unionOffset"] = std::int64_t{layout.getDiscriminantOffset()};
    auto& fields = to["fields"].emplace_array();
    for (const auto field : of.getFields()) {
      const auto proto = field.getProto();
      boost::json::object one{{"name", proto.getName().cStr()}};
      if (proto.getDiscriminantValue() != capnp::schema::Field::NO_DISCRIMINANT) one["union"] = true;
      proto.isGroup() ? add_fields(field.getType().asStruct(), one) : add_slot(field, one);
      fields.emplace_back(std::move(one));
    }
  }

  void add_slot(capnp::StructSchema::Field field, boost::json::object& to) {
    const auto slot = field.getProto().getSlot();
    if (slot.getOffset() != 0) to["offset"] = std::int64_t{slot.getOffset()};
    auto type = field.getType();
    std::int64_t lists = 0;
    for (; type.isList(); ++lists) type = type.asList().getElementType();
    if (type.isInterface() || type.isAnyPointer()) {
      to["type"] = "AnyPointer";
      return;
    }
    to["type"] = type.isStruct() ? id_of(type.asStruct())
                 : type.isEnum() ? id_of(type.asEnum())
                                 : std::string{service_schemas::plain_types.at(type.which())};
    if (lists != 0) to["lists"] = lists;
    if (slot.getHadExplicitDefault()) to["default"] = default_as_text(slot.getDefaultValue());
  }

  std::map<std::uint64_t, capnp::Schema> by_id_;
  std::vector<std::uint64_t> order_;
};

}  // namespace

result<boost::json::object> describe_schemas(std::span<const capnp::StructSchema> roots) try {
  schema_writer writer;
  for (const auto root : roots) writer.id_of(root);
  return writer.describe_all();
} catch (const kj::Exception& why) {
  return refused(std::string{"a struct of the program cannot be described: "} + why.getDescription().cStr());
}

}  // namespace posthorn::workers
