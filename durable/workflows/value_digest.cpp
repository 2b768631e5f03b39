#include "durable/workflows/value_digest.hpp"

#include "base/program_hash.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/workflows/local_function.hpp"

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

std::uint64_t content_hash(const value& message) {
  auto reader = record_reader(message.body);
  return content_hash(reader.getRoot<capnp::AnyStruct>());
}

std::uint64_t hash_with_bytes(std::uint64_t hash, std::string_view bytes) {
  return XXH3_64bits_withSeed(bytes.data(), bytes.size(), hash);
}

std::uint32_t digest_of(const step_spec& spec) {
  // The words of a refusal may change. A function comes with the digest of its arguments.
  if (!spec.input) return spec.kind == step_kind::answer ? UINT32_MAX : spec.digest;
  if (records_value(spec.kind) || spec.kind == step_kind::write) return 0;
  auto hash = content_hash(*spec.input);
  if (!spec.routing_key.empty()) hash = hash_with_bytes(hash, spec.routing_key);
  return std::max(static_cast<std::uint32_t>(hash), std::uint32_t{1});
}

std::uint32_t release_hash(std::uint32_t number, std::string_view name) {
  const auto hash = hash_with_bytes(hash_of_loaded_code() + number, name);
  return std::max(static_cast<std::uint32_t>(hash), std::uint32_t{1});
}

}  // namespace posthorn::workflows
// NOLINTEND(misc-no-recursion)
