// Decides what a reset keeps of a history, and what happens again.
//
// Threads   plain values.
#pragma once

#include <vector>
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

// Its steps point into the history.
struct reset_plan {
  std::uint32_t step = 0;  // the first that is dropped
  std::vector<history_entry> kept{};
  // The steps with effects that are dropped, or that were still open at the cut.
  std::vector<step_state> repeated{};
  std::vector<step_state> dropped_compensations{};
  // The steps whose signals and updates the code gets again, in the order in which it had read them.
  std::vector<step_state> redelivered{};
};

// Cuts the history before the start of `step`. An undo is never separated from its step.
[[nodiscard]] reset_plan plan_reset(const std::vector<history_entry>& history, std::uint32_t step);

}  // namespace posthorn::workflows
