// Most timers are deadlines or retention times that are far off. Waking the actor of the reminders for each
// took 1.5 % of the CPU time of a workflow's run. The committer's check reports them once a second instead.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"
#include "persist/tables/actor_records.hpp"

#include <algorithm>
#include <cstdint>
#include <span>

namespace posthorn {

// A journal calls this when the timers are readable. Returns true if it has to call `node.on_reminders` now.
[[nodiscard]] inline bool note_written_timers(node_context& node, std::span<const timer_write> timers) {
  constexpr std::int64_t soon_ms = 3000;
  if (timers.empty()) return false;
  // A simulated node checks only once a minute.
  if (node.simulated != nullptr) return true;
  node.has_unreported_timers = true;
  return std::ranges::any_of(timers, [&node](const timer_write& one) {
    const auto due = one.timer.due;
    return !one.cancel && due < (due >= by_date ? by_date + node.clock.date() : node.now()) + soon_ms;
  });
}

}  // namespace posthorn
