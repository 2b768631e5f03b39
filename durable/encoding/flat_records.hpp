// Reads and writes the small Cap'n Proto records of this folder as vectors of bytes.
#pragma once

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <array>
#include <cstddef>
#include <limits>
#include <span>
#include <string>
#include <vector>

namespace posthorn::workflows {

// The bytes must be aligned for words, as those of a vector are.
[[nodiscard]] inline kj::ArrayPtr<const capnp::word> words_in(std::span<const std::byte> flat) {
  return {reinterpret_cast<const capnp::word*>(flat.data()), flat.size() / sizeof(capnp::word)};
}
[[nodiscard]] inline capnp::ReaderOptions record_options() {
  return {std::numeric_limits<std::uint64_t>::max(), std::numeric_limits<int>::max()};
}
[[nodiscard]] inline capnp::FlatArrayMessageReader record_reader(std::span<const std::byte> flat) {
  return capnp::FlatArrayMessageReader{words_in(flat), record_options()};
}

[[nodiscard]] inline capnp::Data::Reader data_reader(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()};
}
[[nodiscard]] inline std::vector<std::byte> byte_vector(kj::ArrayPtr<const kj::byte> data) {
  const auto* const first = reinterpret_cast<const std::byte*>(data.begin());
  return {first, first + data.size()};
}
[[nodiscard]] inline std::string text_string(capnp::Text::Reader text) { return {text.begin(), text.size()}; }

// `size_hint` is the size of its large fields. Cap'n Proto would otherwise clear 8 KiB for each record.
template <class Struct, class Fill>
[[nodiscard]] std::vector<std::byte> flat_record(std::size_t size_hint, Fill&& fill) {
  const auto word_count = size_hint / sizeof(capnp::word) + 64;
  std::array<capnp::word, 256> on_stack{};
  auto builder = word_count <= on_stack.size()
                     ? capnp::MallocMessageBuilder{kj::arrayPtr(on_stack.data(), on_stack.size())}
                     : capnp::MallocMessageBuilder{static_cast<unsigned>(word_count)};
  fill(builder.initRoot<Struct>());
  std::vector<std::byte> flat(capnp::computeSerializedSizeInWords(builder) * sizeof(capnp::word));
  kj::ArrayOutputStream out{kj::arrayPtr(reinterpret_cast<kj::byte*>(flat.data()), flat.size())};
  capnp::writeMessage(out, builder);
  return flat;
}

}  // namespace posthorn::workflows
