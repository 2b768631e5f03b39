// The part of a run's turn that takes the run from its failure or cancellation to its end. It works from the history alone,
// without the code.
//
// 1. A compensating run first waits for its closing steps and early undos, then for its clean-up code, and then for one
//    compensation at a time, which is its last step.
// 2. A run is kept while it may still owe an undo.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_callers.hpp"
#include "durable/workflows/run_rewind.hpp"
#include "durable/workflows/run_undos.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

// Returns true if a reply may still come that makes its undo necessary.
[[nodiscard]] bool may_need_undo(const step_state& step);
// Returns the open step `on_cancel`, or 0 if the code has registered no clean-up.
[[nodiscard]] std::uint32_t open_cancel_step(const std::vector<history_entry>& entries);
// Returns true if the code has to get a cancellation although it has no step `on_cancel`.
[[nodiscard]] bool wants_unwinding(const std::vector<history_entry>& entries);
// Returns the entry by which the code gets its cancellation. The step is that of `open_cancel_step`.
[[nodiscard]] history_entry cancellation_event(std::uint32_t step, const std::string& reason,
                                               std::int64_t at);

class run_ending : run_part {
public:
  run_ending(const run_part& shared, run_callers& callers, run_rewind& rewind)
      : run_part{shared}, callers_{callers}, rewind_{rewind} {}

  void fail(const std::string& why);
  void end_cleanup(const std::string& trouble);
  void compensate_next();
  void end_compensation(step_outcome how);
  void close_step(const history_entry& closing, step_outcome how);
  void end_early_undo(const history_entry& start, step_outcome how);
  // Follows a change to the early undos, in any state of the run.
  void after_early_undos();
  // Sends the early undos again that were given up. Returns false if there are none.
  [[nodiscard]] bool retry_early_undos();
  void on_reply_after_unknown(std::uint32_t step, const std::function<bool(const step_spec&)>& may_end);
  // Lists the unknown outcomes and the failed compensations in the record.
  void note_unresolved();
  // Returns why a run that has ended must keep its history for a late undo, or an empty text.
  [[nodiscard]] std::string undo_in_doubt() const;
  void end(run_state how);
  void forget_if_due();
  void retry(run_restart how);
  // Returns true if compensations or steps of clean-up code have started.
  [[nodiscard]] static bool is_undone(const std::vector<history_entry>& entries);

private:
  // A run that may still owe an undo is a listed problem after this time, or after its retention if that is longer.
  static constexpr std::chrono::milliseconds doubt_retention = std::chrono::days{30};

  void start_cleanup();
  // The entries since `entry_count` mean nothing to the code, which therefore needs no replay.
  void keep_code(std::uint32_t entry_count);
  // Dead-letters a page of the unread messages. Returns true if another turn follows for the next page.
  bool give_up_unread();

  run_callers& callers_;
  run_rewind& rewind_;
  run_undos undos_{*this};
};

}  // namespace posthorn::workflows
