// Decides when the schema's protocol is raised. After that, an older node cannot be a member any more.
//
// Threads   a plain function.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/schema/schema.hpp"

#include <algorithm>
#include <optional>

namespace posthorn::cluster {

// Returns the entry to propose, or nullopt if the schema has the protocol of the oldest member.
[[nodiscard]] inline std::optional<protocol_change> protocol_to_propose(const schema_image& image,
                                                                        const roster& all) {
  auto common = schema_protocol_max;
  for (const auto& one : all.members) common = std::min(common, one.protocol);
  if (common <= image.protocol) return std::nullopt;
  return protocol_change{common};
}

}  // namespace posthorn::cluster
