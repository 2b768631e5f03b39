// CAF messages and errors, serialized for transfer between nodes.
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

  // Returns `refused` if the message cannot be sent to another node. The error says why, and what to do.
  [[nodiscard]] static result<packed_message> of(const caf::message& message);
  // Returns `refused` if this program does not know the message's types, or knows them differently from the
  // sender.
  [[nodiscard]] static result<caf::message> read(wire::PlainContent::Reader from);
  void write(wire::PlainContent::Builder to) const;

  std::string types;
  caf::byte_buffer octets;
};

// Never fails: a reason that cannot be serialized is sent as a string.
void write_exit_reason(const caf::error& reason, wire::PlainReason::Builder to);
[[nodiscard]] caf::error read_exit_reason(wire::PlainReason::Reader from);

}  // namespace posthorn::cluster
