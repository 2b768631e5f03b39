#include "durable/workflows/value_digest.hpp"

#include "durable/encoding/flat_records.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <array>

// NOLINTBEGIN(misc-no-recursion)
namespace posthorn::workflows {

namespace {

std::uint64_t hash_with_part(std::uint64_t hash, std::uint64_t index, std::uint64_t part) {
  const std::array parts{index, part};
  return part == 0 ? hash : XXH3_64bits_withSeed(parts.data(), sizeof parts, hash);
}

std::uint64_t list_hash(const capnp::AnyList::Reader& list) {
  std::uint64_t hash = list.size();
  if (list.getElementSize() == capnp::ElementSize::INLINE_COMPOSITE) {
    const auto structs = list.as<capnp::List<capnp::AnyStruct>>();
    for (unsigned at = 0; at < structs.size(); ++at)
      hash = hash_with_part(hash, at, content_hash(structs[at]));
    return hash;
  }
  if (list.getElementSize() == capnp::ElementSize::POINTER) {
    const auto pointers = list.as<capnp::List<capnp::AnyPointer>>();
    for (unsigned at = 0; at < pointers.size(); ++at)
      hash = hash_with_part(hash, at, content_hash(pointers[at]));
    return hash;
  }
  const auto bytes = list.getRawBytes();
  const bool is_empty_text =
      list.getElementSize() == capnp::ElementSize::BYTE && bytes.size() == 1 && bytes[0] == 0;
  return hash == 0 || is_empty_text ? 0 : XXH3_64bits_withSeed(bytes.begin(), bytes.size(), hash);
}

}  // namespace

std::uint64_t content_hash(const capnp::AnyStruct::Reader& value) {
  const auto data = value.getDataSection();
  auto size = data.size();
  while (size != 0 && data[size - 1] == 0) --size;
  std::uint64_t hash = size == 0 ? 0 : XXH3_64bits(data.begin(), size);
  const auto pointers = value.getPointerSection();
  for (unsigned at = 0; at < pointers.size(); ++at)
    hash = hash_with_part(hash, at, content_hash(pointers[at]));
  return hash;
}

std::uint64_t content_hash(const capnp::AnyPointer::Reader& value) {
  switch (value.getPointerType()) {
    case capnp::PointerType::STRUCT: return content_hash(value.getAs<capnp::AnyStruct>());
    case capnp::PointerType::LIST: return list_hash(value.getAs<capnp::AnyList>());
    default: return 0;
  }
}

std::uint32_t digest_of(const step_spec& spec) {
  // The words of a refusal may change.
  if (!spec.input) return spec.kind == step_kind::answer ? UINT32_MAX : 0;
  if (records_value(spec.kind)) return 0;
  auto message = record_reader(spec.input->body);
  auto hash = content_hash(message.getRoot<capnp::AnyStruct>());
  if (!spec.routing_key.empty())
    hash = XXH3_64bits_withSeed(spec.routing_key.data(), spec.routing_key.size(), hash);
  return std::max(static_cast<std::uint32_t>(hash), std::uint32_t{1});
}

}  // namespace posthorn::workflows
// NOLINTEND(misc-no-recursion)
