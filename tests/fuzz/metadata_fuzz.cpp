// Reads the cluster metadata. The first byte of the input selects a `c`hange, a `s`napshot, or one `r`ecord of a
// snapshot: its name, a zero byte, and its text.
//
// Invariant: what was accepted can be encoded and read again, and then has the same encoding.
#include "cluster/schema/schema_codec.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <cstdint>
#include <string>

using namespace posthorn;
using namespace posthorn::cluster;
using namespace posthorn::fuzz;

namespace {

template <class Value>
void check_round_trip(const result<Value>& first, std::string (*encode)(const Value&),
                      result<Value> (*decode)(std::string_view)) {
  if (!is_accepted(first)) return;
  const auto encoded = encode(*first);
  const auto second = decode(encoded);
  require(second.has_value(), "a node reads what a node wrote");
  require(encode(*second) == encoded, "metadata survives a round trip");
}

result<schema> schema_with_record(std::string_view input) {
  const auto name = input.substr(0, input.find('\0'));
  schema_image image;
  image.records.emplace(name, input.substr(std::min(input.size(), name.size() + 1)));
  return schema::of(std::move(image));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const std::string_view input{reinterpret_cast<const char*>(data) + 1, size - 1};
  switch (data[0]) {
    case 'c': check_round_trip(decode_change(input), encode_change, decode_change); break;
    case 's': check_round_trip(decode_schema(input), encode_schema, decode_schema); break;
    case 'r': check_round_trip(schema_with_record(input), encode_schema, decode_schema); break;
    default: break;
  }
  return 0;
}
