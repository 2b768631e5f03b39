// The part of a run's turn that cancels, terminates, skips, retries and resets.
//
// 1. A cancellation needs no code. It withdraws the open steps, waits for those that are closing, and ends the step
//    `on_cancel`. The next replay reaches that entry, and goes on into the clean-up code.
// 2. That code reads the workflow's variables, so earlier events reach the workflow first. If some still wait, the
//    cancellation is confirmed but deferred: a record in the run's mailbox holds its place behind them.
// 3. A reset takes place only if the run is as it was when the plan was made.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_driver.hpp"

namespace posthorn::workflows {

class run_commands : run_part {
public:
  run_commands(const run_part& shared, run_callers& callers, run_ending& ending, run_driver& driver)
      : run_part{shared}, callers_{callers}, ending_{ending}, driver_{driver} {}

  void on_cancel(const std::string& reason);
  void on_deferred_cancellation();
  void on_terminate(const std::string& reason);
  // 0 stands for whatever the run waits for, or its first failed compensation.
  void on_skip(std::uint32_t step);
  void on_retry();
  // Without a token, it only replies with the plan.
  void on_reset(std::uint32_t step, const std::string& token);

private:
  // Returns true if clean-up code would miss events that came before this turn.
  [[nodiscard]] bool must_defer_cancellation();
  void defer_cancellation(const std::string& why);
  void begin_cancellation(const std::string& why);
  void skip_cleanup();
  [[nodiscard]] std::string why_no_reset(const std::vector<history_entry>& entries, std::uint32_t step) const;
  void begin_reset(const std::vector<history_entry>& entries);

  run_callers& callers_;
  run_ending& ending_;
  run_driver& driver_;
};

}  // namespace posthorn::workflows
