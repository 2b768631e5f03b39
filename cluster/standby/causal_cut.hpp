// A standby receives each group's log at its own pace. A change may carry a stamp, which names its causes in other
// groups (node_stamps.hpp). The standby applies a change only when its logs contain these causes, and a promotion drops
// the changes that still wait. The promoted node therefore has a state that a crash of the main site could have left.
//
// A stamp covers the stamps of its causes. So a cause that is in a log never waits itself, and one pass finds the cut.
//
// Threads   plain functions.
#pragma once

#include "cluster/groups/change_joiner.hpp"
#include "cluster/groups/log_stamp.hpp"

#include <cstdint>
#include <map>
#include <optional>

namespace posthorn::cluster {

[[nodiscard]] std::optional<log_stamp> stamp_in(group_id group, const change_ptr& change);

struct received_log {
  group_state log{};
  std::uint64_t stored_index = 0;
  std::optional<log_stamp> stored_stamp{};  // The store may be ahead of its index, up to this stamp's change.
  bool is_used = true;  // A group without queues or actors may have lost its majority long ago.
};

// Cuts each log before its first change that lacks a cause. No change waits for a group that is removed, unused or
// being copied. Returns false if a used group has no content, or has stored a change without its causes.
bool cut_to_causes(std::map<group_id, received_log>& all, std::uint64_t cluster,
                   std::uint64_t metadata_index);

}  // namespace posthorn::cluster
