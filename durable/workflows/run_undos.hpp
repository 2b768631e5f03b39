// The part of a run's turn that undoes a step whose success the code does not get, without waiting for a failure of the run.
//
//   fails, times out or is withdrawn --> closing --> its undo runs, if it needs one --> the code gets the failure
//
// Such an *early undo* takes no step number, and no replay sees it, so it needs nothing from an SDK. It runs under the
// number of its step `on_failure`, whose `late` entries record its start and its end.
//
// 1. The set `undoing` has the step from its end until it is undone and the code no longer waits for it. While the undo
//    runs, the set has that too, as a compensation.
// 2. The run neither completes, continues, starts again nor compensates until that set is empty.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_part.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

class run_undos : run_part {
public:
  explicit run_undos(const run_part& shared) : run_part{shared} {}

  // Ends an open step without the code, and returns true, if that outcome has to wait for the step's undo.
  [[nodiscard]] bool try_hold(std::uint32_t step, const step_outcome& how);
  // Adds the steps to the set that have ended, and may need an early undo.
  void undo_unkept();
  // Starts the undo of a step in the set, or releases the step, unless it has to wait. It ignores any other step.
  void go_on(std::uint32_t step);
  // Returns the start of the early undo that runs under this number.
  [[nodiscard]] std::optional<history_entry> find_undo(std::uint32_t step) const;
  void end_undo(const history_entry& start, step_outcome how);
  // Ends the undos that have left for a queue, from which no reply comes.
  void end_sent_undos();
  // Makes an early undo due again. With another call id, it gets another idempotency key.
  void repeat_undo(const step_state& undo, bool keeps_key);
  // Cancels the undos, and empties the set.
  void drop_all();

private:
  void go_on(const step_state& step, const step_state& undo);
  void record_end(const history_entry& start, step_outcome how);
};

}  // namespace posthorn::workflows
