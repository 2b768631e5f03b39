// The part of a run's turn that starts the run, and decides what a further start with the same id does.
//
// 1. A start replaces only a run that has ended, and owes nothing.
// 2. Only the parent that first started a run can make it run again.
// 3. The name of a run outlives its retention (run_names.hpp).
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_driver.hpp"

namespace posthorn::workflows {

class run_start : run_part {
public:
  run_start(const run_part& shared, run_callers& callers, run_ending& ending, run_driver& driver)
      : run_part{shared}, callers_{callers}, ending_{ending}, driver_{driver} {}

  void on_start(value input);
  // The body is that of a `requests::start_type`.
  void on_start_request(std::span<const std::byte> body);
  void on_join();
  void end_delay();

private:
  void begin_run(value input);
  // Applies the policy to a run that exists, and erases that run if a new one replaces it. Returns false after a refusal.
  [[nodiscard]] bool admit_start(const value& input, id_reuse policy, std::uint64_t parent_continuations);
  [[nodiscard]] bool admit_first_start(id_reuse policy);
  [[nodiscard]] bool replace_run();
  // Returns true if the sender of the turn's message would learn that the run has failed.
  [[nodiscard]] bool is_from_listener() const;
  [[nodiscard]] bool is_from_parent() const;
  [[nodiscard]] run_restart restart_for_parent();

  run_callers& callers_;
  run_ending& ending_;
  run_driver& driver_;
};

}  // namespace posthorn::workflows
