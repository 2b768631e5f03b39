// The one gate for everything that a member of the previous release cannot read, or would handle wrongly.
//
// Threads   any.
#pragma once

#include "broker/interfaces/metadata_log.hpp"
#include "broker/interfaces/upgraded_protocol.hpp"

namespace posthorn {

// Returns true on a standalone node, and once all members of a cluster run this release. It then stays true.
[[nodiscard]] inline bool is_upgraded_everywhere(const metadata_log* schema) noexcept {
  return schema == nullptr || schema->protocol() >= upgraded_protocol;
}

}  // namespace posthorn
