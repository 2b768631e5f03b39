// Derives the idempotency keys of a run's steps, so that a run from a backup repeats a step with the key that it had.
//
// A run has a *key state*. It begins as a random id, or as a seed from the parent's step. Each value that the code
// receives is hashed into it, in the order of the history and without times. A key is a hash of that state and the step.
// So equal keys mean that the code has reached the same step with the same values.
//
// Outside systems store the keys, so these functions must never change.
//
// Threads   plain values.
#pragma once

#include "durable/workflows/run_history.hpp"

namespace posthorn::workflows {

// Returns the state with which the run goes on after this entry.
[[nodiscard]] std::uint64_t key_state_after(const run_record& run, const history_entry& entry);
// Returns the id of a step that starts now, which is not 0. That of a child is the seed of its state.
[[nodiscard]] std::uint64_t id_of_step(const run_record& run, const history_entry& start);

}  // namespace posthorn::workflows
