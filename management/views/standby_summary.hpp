// A standby and its promotion, as the management API shows them: docs/operating/standby.md.
//
// Threads   plain values.
#pragma once

#include "mailbox/message/ids.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <vector>

namespace posthorn::http {

struct lag_summary {
  std::optional<std::uint64_t> entries{};  // nullopt if the standby has not reported to this node
  // The standby has everything that was committed `age` ago, that is, at `complete_until`. nullopt if it has
  // not reported, or has no complete copy.
  std::optional<std::chrono::milliseconds> age{};
  std::int64_t complete_until = 0;  // milliseconds since 1970
  bool is_promoted = false;         // it was seen in a cluster of its own
};

struct promotion_summary {
  lag_summary lag{};
  bool has_caught_up = false;            // the node has everything that was committed before the command
  std::vector<group_id> empty_groups{};  // groups of which it has no complete copy
};

}  // namespace posthorn::http
