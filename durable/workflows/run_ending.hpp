// The part of a run's turn that takes the run from its failure or cancellation to its end. It works from the history alone,
// without the code.
//
// 1. A compensating run first waits for its closing steps, then for its clean-up code, and then for one compensation at a
//    time, which is its last step.
// 2. A run is kept while it may still owe an undo.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_callers.hpp"
#include "durable/workflows/run_rewind.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

// Returns true if a reply may still come that makes its undo necessary.
[[nodiscard]] bool may_need_undo(const step_state& step);
// Returns the open step `on_cancel`, or 0 if the code has registered no clean-up.
[[nodiscard]] std::uint32_t open_cancel_step(const std::vector<history_entry>& entries);

class run_ending : run_part {
public:
  run_ending(const run_part& shared, run_callers& callers, run_rewind& rewind)
      : run_part{shared}, callers_{callers}, rewind_{rewind} {}

  void fail(const std::string& why);
  void end_cleanup(const std::string& trouble);
  void compensate_next();
  void end_compensation(step_outcome how);
  void close_step(const history_entry& closing, step_outcome how);
  void on_reply_after_unknown(std::uint32_t step);
  // Lists the unknown outcomes and the failed compensations in the record.
  void note_unresolved();
  // Returns why a failed or cancelled run must keep its history for a late undo, or an empty text.
  [[nodiscard]] std::string undo_in_doubt() const;
  void end(run_state how);
  void forget_if_due();
  void retry(run_restart how);
  // Returns true if compensations or steps of clean-up code have started.
  [[nodiscard]] static bool is_undone(const std::vector<history_entry>& entries);

private:
  // A run that may still owe an undo is kept for at least this long.
  static constexpr std::chrono::milliseconds doubt_retention = std::chrono::days{30};

  void start_cleanup();
  // Dead-letters a page of the unread messages. Returns true if another turn follows for the next page.
  bool give_up_unread();

  run_callers& callers_;
  run_rewind& rewind_;
};

}  // namespace posthorn::workflows
