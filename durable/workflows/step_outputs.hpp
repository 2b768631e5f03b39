// Stores what the functions and the activities of a run write to its outputs.
//
// Threads   the handler's.
// Errors    `turn_error`.
#pragma once

#include "durable/calls/attempt.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/workflows/run_history.hpp"

namespace posthorn::workflows {

// `id` is the correlation id of the step. Returns false if that step is not open any more.
bool store_step_output(const raw_turn& turn, const run_history& history, std::string_view id,
                       const outputs::output_part& part);
// Adds the next part of an attempt, which may be null.
void collect_step_output(const std::string& id, const calls::attempt* of, std::vector<outputs::due_part>& to);
// Stores the part in the turn's message. Returns false if the message is of another type.
[[nodiscard]] bool take_step_output(const raw_turn& turn, const run_history& history);

}  // namespace posthorn::workflows
