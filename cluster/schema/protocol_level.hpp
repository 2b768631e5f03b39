// Decides when the schema's protocol is raised. After that, an older node cannot be a member any more.
//
// Threads   a plain function.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/schema/schema.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

namespace posthorn::cluster {

// A new cluster waits this long for the nodes of its list, since one of them may run an older version.
inline constexpr std::chrono::seconds listed_nodes_wait_max{10};

// Returns the entry to propose, or nullopt if there is none yet. `listed_count` is the number of nodes that
// are expected to form the cluster, and this node has been a member for `waited` since it started.
[[nodiscard]] inline std::optional<protocol_change> protocol_to_propose(const schema_image& image,
                                                                        const roster& all,
                                                                        std::size_t listed_count,
                                                                        std::chrono::milliseconds waited) {
  auto common = schema_protocol_max;
  for (const auto& one : all.members) common = std::min(common, one.protocol);
  if (common < leasing_protocol || common <= image.protocol) return std::nullopt;
  if (all.members.size() + all.removed.size() < listed_count && waited < listed_nodes_wait_max)
    return std::nullopt;
  return protocol_change{common};
}

}  // namespace posthorn::cluster
