// What a turn does with the outputs of its actor, and with those of a run's steps.
//
// While an attempt of a step has values in outputs, the run has a *writer* record for that step. The values stay if the step
// succeeds. They are retracted if it ends otherwise, or if another attempt writes.
//
// Threads   the handler's.
// Errors    `turn_error`.
#pragma once

#include "durable/outputs/attempt_output.hpp"
#include "durable/outputs/output_log.hpp"

namespace posthorn {
class raw_turn;
struct actor_kind;
}  // namespace posthorn

namespace posthorn::outputs {

// Appends a value that is never retracted.
void write_final(const raw_turn& turn, std::string_view output, std::string_view json,
                 chunk_origin origin = {});
// Appends the values of an attempt. `is_open` is asked before its first part. Returns false if the step has ended.
bool write_part(const raw_turn& turn, const output_part& part, chunk_origin origin,
                const std::function<bool()>& is_open);
// The step has ended, or its attempt has failed.
void settle_step(const raw_turn& turn, chunk_origin origin, bool keeps_values);
// Takes back what these steps have written.
void discard_steps(const raw_turn& turn, const std::function<bool(const chunk_origin&)>& is_discarded);
// The timer of a retention is due.
void expire_outputs(const raw_turn& turn);

// Returns the buffer for an attempt of a step of this kind of workflow, or null if that has no outputs.
[[nodiscard]] std::shared_ptr<attempt_output> make_attempt_output(node_context& node,
                                                                  const actor_kind& workflow,
                                                                  attempt_output::settings given);

}  // namespace posthorn::outputs
