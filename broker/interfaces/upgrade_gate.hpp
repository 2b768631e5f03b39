// The one gate for everything that a member of the previous release cannot read, or would handle wrongly.
//
// Threads   any.
#pragma once

#include "broker/interfaces/metadata_log.hpp"

#include <cstdint>

namespace posthorn {

// The member protocol of this release. Rules in cluster/schema/ compare it with the protocol of their image,
// because they replay a stored log.
inline constexpr std::uint16_t upgraded_protocol = 20;

// Returns true on a standalone node, and once all members of a cluster run this release. It then stays true.
[[nodiscard]] inline bool is_upgraded_everywhere(const metadata_log* schema) noexcept {
  return schema == nullptr || schema->protocol() >= upgraded_protocol;
}

}  // namespace posthorn
