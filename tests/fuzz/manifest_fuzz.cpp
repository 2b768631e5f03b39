// Reads the input as the manifest of a service.
//
// Invariants:
//   1. The text of an accepted manifest is read as an equal manifest.
//   2. A new catalog stores an accepted manifest, and another catalog can read its records.
//   3. Registering the manifest there again writes nothing.
//   4. The records of the deleted service can be read, too.
//   5. Writing, reading and printing the fields of its schemas stays within their structs.
//   6. Read as a JSON Schema, the input gives a form that is valid JSON.
#include "access/access_registry.hpp"
#include "access/service_schemas.hpp"
#include "base/json_parse.hpp"
#include "management/views/json_schema.hpp"
#include "tests/fuzz/invariant.hpp"

#include <capnp/dynamic.h>
#include <capnp/message.h>

using namespace posthorn;
using namespace posthorn::fuzz;

namespace {

access_registry reread(const access_registry& from) {
  access_registry out;
  for (const auto& name : from.record_names())
    require(out.restore(name, from.record(name).value()).has_value(), "a record can be read");
  return out;
}

void use_fields(capnp::DynamicStruct::Builder of) {
  for (const auto field : of.getSchema().getFields()) {
    // Cap'n Proto throws if a default has another shape than its type, or if a field overlaps the tag of its union.
    (void)kj::runCatchingExceptions([&] {
      of.clear(field);
      if (field.getProto().isGroup()) use_fields(of.get(field).as<capnp::DynamicStruct>());
      (void)kj::str(of.asReader().get(field));
    });
  }
}

void use_schemas(const service_schemas& all) {
  for (const auto& [id, schema] : all.structs()) {
    capnp::MallocMessageBuilder message{1, capnp::AllocationStrategy::FIXED_SIZE};
    use_fields(message.initRoot<capnp::DynamicStruct>(schema));
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  require(is_valid_json(http::fields_of_json_schema(text), 32), "a form is JSON");
  const auto first = parse_manifest(text);
  if (!is_accepted(first)) return 0;
  const auto second = parse_manifest(manifest_text(*first));
  require(second && *second == *first, "a manifest survives a round trip");
  if (first->schemas.loaded) use_schemas(*first->schemas.loaded);
  const put_release command{std::make_shared<const service_manifest>(*first)};
  access_registry catalog;
  access_registry::touched touched;
  require(catalog.on(command, touched).has_value(), "a valid manifest is stored");
  catalog = reread(catalog);
  touched.clear();
  require(catalog.on(command, touched) && touched.empty(), "an equal manifest writes nothing");
  require(catalog.on(remove_service{first->service}, touched).has_value(), "a service can be deleted");
  const auto& kind = first->kinds.front();
  require(reread(catalog).is_deleted_kind(kind.name) != kind.is_capnp,
          "a deleted kind in JSON is remembered");
  return 0;
}
