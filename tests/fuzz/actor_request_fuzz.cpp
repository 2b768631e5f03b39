// The quick readers of a request's headers and JSON body have the results of the general ones.
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/direct_json.hpp"
#include "mailbox/message/properties.hpp"

#include <capnp/compat/json.h>
#include <capnp/schema.capnp.h>

namespace {

using namespace posthorn;

void check_headers(std::span<const std::byte> table) {
  auto headers = decode_table(table);
  if (!headers) return;
  const auto read = [&headers] {
    basic_properties properties;
    properties.headers = *headers;
    std::string encoded;
    encode_properties(properties, encoded);
    return requests::options::of(std::as_bytes(std::span{encoded}));
  };
  const auto quick = read();
  // Only the general reader knows a nested table.
  headers->add("nested", field_value::of_table({}));
  const auto general = read();
  expects(quick.key == general.key && quick.deadline == general.deadline &&
              quick.replies_always == general.replies_always && quick.received == general.received,
          "both readers find the same options");
}

void check_body(capnp::StructSchema schema, std::string_view text) {
  capnp::MallocMessageBuilder quick, general;
  if (!decode_json_directly(schema, text, /*is_lenient=*/false, quick)) return;
  const capnp::JsonCodec codec;
  auto expected = general.initRoot<capnp::DynamicStruct>(schema);
  capnp::MallocMessageBuilder tree;
  auto parsed = tree.initRoot<capnp::JsonValue>();
  codec.decodeRaw(kj::arrayPtr(text.data(), text.size()), parsed);
  merge_repeated_keys(parsed);
  codec.decode(parsed.asReader(), expected);
  expects(encode_json_directly(quick.getRoot<capnp::DynamicStruct>(schema).asReader()) ==
              codec.encode(expected.asReader(), capnp::Type{schema}).cStr(),
          "the direct conversion has the result of the codec");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  check_headers(std::as_bytes(std::span{data, size}));
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  check_body(capnp::Schema::from<capnp::schema::Value>(), text);
  check_body(capnp::Schema::from<capnp::schema::Node::SourceInfo>(), text);
  return 0;
}
