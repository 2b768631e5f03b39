// The turns and runs of a node since its start, for the overview.
//
// Threads   any.
#pragma once

#include <cstdint>

namespace posthorn {

struct node_context;

struct turn_totals {
  std::uint64_t turns = 0, failed_turns = 0;  // `turns` includes the failed ones
  std::uint64_t runs_started = 0, runs_completed = 0, runs_failed = 0;
};

// Sums all kinds except the node's own, so the totals fall when a kind is deleted. durable/ defines it.
[[nodiscard]] turn_totals turn_totals_of(const node_context& node);

}  // namespace posthorn
