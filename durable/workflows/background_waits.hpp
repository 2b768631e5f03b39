// The waits of signal handlers and of conditions. Both consist of ordinary steps, so a history knows neither.
//
// Threads   the handler's.
#pragma once

#include "durable/workflows/waits.hpp"

namespace posthorn::workflows {

// Passes each signal of one type to a function, until it is withdrawn.
class signal_loop final : public wait {
public:
  using handler = std::function<void(const step_outcome&)>;

  signal_loop(step_spec signal, handler handle, source_line where)
      : spec{std::move(signal)}, line{where}, handle_{std::move(handle)} {}

  [[nodiscard]] bool owns(const step_wait& step) const noexcept { return &step == step_.get(); }

  const step_spec spec;
  const source_line line;
  // The sleep that ends when the earlier signals have arrived. It is null until a condition needs it.
  std::shared_ptr<step_wait> catch_up;

private:
  void start(execution& run) override;
  void on_part_ended(execution& run) override;
  void on_withdrawn(execution& run) override;
  bool resume(execution&) override { return false; }

  const handler handle_;
  std::shared_ptr<step_wait> step_;
};

// Ends when its predicate holds, or with its timer.
class condition_wait final : public wait {
public:
  explicit condition_wait(std::function<bool()> predicate) : predicate_{std::move(predicate)} {}

  void set_limit(std::chrono::milliseconds time);
  // Ends the wait if the predicate holds or throws, and then returns true.
  bool try_end(execution& run);
  // Does nothing if the timer runs, or if there is none.
  void start_timer(execution& run);

private:
  void start(execution& run) override;
  void on_part_ended(execution& run) override;
  void on_withdrawn(execution& run) override;
  bool resume(execution&) override { return true; }
  [[nodiscard]] bool can_resume() const override { return true; }

  const std::function<bool()> predicate_;
  std::shared_ptr<step_wait> timer_;
  bool awaits_timer_ = false;
};

}  // namespace posthorn::workflows
