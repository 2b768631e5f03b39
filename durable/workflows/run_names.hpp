// Decides which runs leave their names behind at the end of their retention. A start with such a name is refused, because
// it would repeat the run's effects.
//
// Threads   the handler's.
#pragma once

#include "durable/workflows/run_part.hpp"

#include <chrono>

namespace posthorn::workflows {

// A name is kept for this long after the end of its run.
inline constexpr std::chrono::milliseconds name_retention = std::chrono::days{400};

// Call it in the turn that erases the run.
void keep_name_of_run(raw_turn& turn, const workflow_definition& workflow, const run_record& run);
[[nodiscard]] bool has_kept_name(const raw_turn& turn);

}  // namespace posthorn::workflows
