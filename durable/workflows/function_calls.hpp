// Finds and runs the function of a step, in a node or in a worker.
//
// Threads   any.
#pragma once

#include "durable/workflows/execution.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn {
struct node_context;
}

namespace posthorn::workflows {

// With fewer parallel steps or compensations, each reads the history for itself.
inline constexpr std::size_t sharing_min = 8;

// Returns the idempotency key of a function's attempts.
[[nodiscard]] std::string key_of_function(const std::string& run, const step_spec& spec);
// Returns the number of entries that a replay needs to reach the function of this step.
[[nodiscard]] std::size_t length_for_step(const std::vector<history_entry>& entries, std::uint32_t step);
// Returns the result that the undo of this step gets, or null.
[[nodiscard]] value_ptr result_for_undo(const step_state& step);

// Replays the history, and returns the functions of the code. Throws `run_stopped` unless they include that of `step`.
[[nodiscard]] std::shared_ptr<const function_table> functions_of(execution& code,
                                                                 std::vector<history_entry> history,
                                                                 std::uint32_t step, std::int64_t now);
// Only a node calls it.
void log_failed_step(const node_context& node, std::string_view run, std::string_view step,
                     std::string_view reason);
// Runs one attempt on this thread. Throws what the function throws.
[[nodiscard]] value_ptr call_function(const local_function& function, running_call& call,
                                      const value_ptr& undone);

}  // namespace posthorn::workflows
