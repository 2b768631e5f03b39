// CAF's messages and errors as they travel between nodes.
//
// Threads   any.
#pragma once

#include "base/result.hpp"
#include "cluster/actors/actors.capnp.h"

#include <caf/byte_buffer.hpp>
#include <caf/error.hpp>
#include <caf/message.hpp>

#include <cstddef>
#include <string>

namespace posthorn::cluster {

struct packed_message {
  static constexpr std::size_t size_max = std::size_t{8} << 20U;

  // `refused` says why it cannot travel, and what to do.
  [[nodiscard]] static result<packed_message> of(const caf::message& message);
  // `refused`: this program does not know its types as the sender does.
  [[nodiscard]] static result<caf::message> read(wire::PlainContent::Reader from);
  void write(wire::PlainContent::Builder to) const;

  std::string types;
  caf::byte_buffer octets;
};

// A reason always arrives: as its text, if it cannot otherwise.
void write_exit_reason(const caf::error& reason, wire::PlainReason::Builder to);
[[nodiscard]] caf::error read_exit_reason(wire::PlainReason::Reader from);

}  // namespace posthorn::cluster
