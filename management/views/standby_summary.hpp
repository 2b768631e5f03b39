// A standby and its promotion, as the management API shows them: docs/standby.md.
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
  std::optional<std::uint64_t> entries{};  // nothing: the standby has not told this node
  // It has all that was committed so long ago, which was at that date. Nothing: it has not told, or has no whole copy.
  std::optional<std::chrono::milliseconds> age{};
  std::int64_t complete_until = 0;  // milliseconds since 1970
  bool is_promoted = false;         // it was seen in a cluster of its own
};

struct promotion_summary {
  lag_summary lag{};
  bool has_caught_up = false;            // the node has all that was committed before the order
  std::vector<group_id> empty_groups{};  // it has no whole copy of these
};

}  // namespace posthorn::http
