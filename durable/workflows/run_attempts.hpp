// The part of a run's turn that applies the decisions about the attempts of a function: a step or a compensation that a
// worker or a thread of the node runs.
//
// 1. An open function has a record in the run's own mailbox, or a reminder or a place at a limit that brings one.
// 2. The record arrives when its step is durable, so no attempt begins before that.
// 3. It is parked while an attempt runs, and its turn takes the result. After a crash, it starts the next attempt.
// 4. A result does not overtake the messages that came before it.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_driver.hpp"

namespace posthorn::workflows {

class run_attempts : run_part {
public:
  run_attempts(const run_part& shared, run_ending& ending, run_driver& driver)
      : run_part{shared}, ending_{ending}, driver_{driver} {}

  // The turn's message is the record of a function, or the offer of its permit.
  void on_attempt(const step_id& of);
  [[nodiscard]] function_call& call_of(std::string_view id, std::uint32_t step);

private:
  void await_attempts(function_call& call);
  [[nodiscard]] bool must_queue_result(function_call& call) const;
  // Returns the outcome of an open function after its last attempt.
  [[nodiscard]] std::optional<step_outcome> next_attempt(std::uint32_t step, const step_spec& spec,
                                                         const run_code* code);
  void close_function(const history_entry& closing);

  run_ending& ending_;
  run_driver& driver_;
};

}  // namespace posthorn::workflows
