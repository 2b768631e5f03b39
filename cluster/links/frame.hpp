// One message between two nodes: a flat Cap'n Proto message, and the envelopes that it refers to. Envelopes
// are flat Cap'n Proto messages themselves, and are sent without re-encoding.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::cluster {

struct frame {
  kj::Array<capnp::word> head;
  std::vector<envelope_ptr> envelopes{};
};

// `fill` gets the builder of the root.
template <class Root, class Fill>
[[nodiscard]] frame make_frame(Fill&& fill) {
  std::array<capnp::word, 256> first_segment{};
  capnp::MallocMessageBuilder message{kj::arrayPtr(first_segment.data(), first_segment.size())};
  fill(message.initRoot<Root>());
  return {capnp::messageToFlatArray(message)};
}

// `read` gets the reader of the root. Returns `corrupted` if the frame is not a valid `Root` message.
template <class Root, class Read>
[[nodiscard]] result<void> read_frame(const frame& from, Read&& read) {
  try {
    capnp::ReaderOptions options;
    options.traversalLimitInWords = from.head.size() * 16 + 1024;
    capnp::FlatArrayMessageReader message{from.head, options};
    read(message.getRoot<Root>());
    return {};
  } catch (const kj::Exception& failure) {
    return corrupted(std::string{"a frame cannot be read: "} + failure.getDescription().cStr());
  }
}

// Names may contain arbitrary bytes, so they are sent as Cap'n Proto Data.
[[nodiscard]] inline capnp::Data::Reader as_data(std::string_view text) noexcept {
  return {reinterpret_cast<const kj::byte*>(text.data()), text.size()};
}
[[nodiscard]] inline std::string text_of(capnp::Data::Reader data) { return {data.begin(), data.end()}; }

}  // namespace posthorn::cluster
