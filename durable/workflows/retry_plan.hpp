// Decides where a run that has no compensations continues when it is retried.
//
// The plan is the history without the outcomes of the steps that are to be repeated, which are then open again. These
// are the failed steps on whose outcome no later step depends; a replay of the code finds that out. If the code fails
// without them, too, the step that ended last is repeated.
//
// Threads   the handler's.
#pragma once

#include "durable/workflows/execution.hpp"

#include <string>
#include <vector>

namespace posthorn::workflows {

// A repeated call keeps its id, and so its idempotency key, unless a refusal proves that it had no effect. A cancelled run repeats only what
// was withdrawn. Throws `run_stopped` if the code does not match the history. Returns nullopt if a replay waits for a worker.
[[nodiscard]] std::optional<std::vector<history_entry>> plan_retry(const code_maker& code,
                                                                   const std::vector<history_entry>& history,
                                                                   bool was_cancelled);
// Completes a part of the history: its ended steps get their late entries, and its refused calls lose their ids.
[[nodiscard]] std::vector<history_entry> with_late_entries(std::vector<history_entry> kept,
                                                           const std::vector<history_entry>& history);

}  // namespace posthorn::workflows
