// The part of a run's turn that rewrites the history after a retry or a reset, and starts the code again.
//
// 1. It begins only when the run has no closing step, and owes no compensation.
// 2. The new history has a new nonce, so that no message for an earlier step counts.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_part.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

class run_rewind : run_part {
public:
  // `start_code` replays the new history.
  run_rewind(const run_part& shared, std::function<void()> start_code)
      : run_part{shared}, start_code_{std::move(start_code)} {}

  // Returns false if the code does not match the history. It may leave the turn waiting.
  [[nodiscard]] bool restart();

private:
  // Returns the steps whose signals and updates a retry from the beginning gets again. They point into `entries`.
  [[nodiscard]] std::vector<step_state> messages_for_retry(const std::vector<history_entry>& entries) const;
  // Puts the signals and updates that these steps have taken before those that wait.
  void redeliver(const std::vector<step_state>& steps);
  void cut_history(const std::vector<history_entry>& entries);
  // Makes these entries the history, and sends their open steps again.
  void rewrite_history(std::vector<history_entry> entries);

  const std::function<void()> start_code_;
};

}  // namespace posthorn::workflows
