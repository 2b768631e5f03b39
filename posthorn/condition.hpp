// Signal handlers and conditions. A handler changes variables, and the code waits until they are as it needs them.
//
//   int approvals = 0;
//   const auto guard = w.on_signal<Approve>([&](Approve::Reader) { ++approvals; });
//   if (!co_await w.condition([&] { return approvals >= 2; }).within(24h)) co_return w.fail("not approved");
//
// Ownership   both classes are valid as long as the workflow.
// Threads     the handler's.
#pragma once

#include "posthorn/standard.hpp"

#include "base/time_span.hpp"
#include "durable/workflows/background_waits.hpp"
#include "durable/workflows/execution.hpp"

namespace posthorn {

// Keeps the handler of a `workflow::on_signal` registered for as long as it lives.
class [[nodiscard]] signal_guard {
public:
  // Has no handler.
  signal_guard() = default;
  // Called by `workflow`.
  signal_guard(workflows::execution& run, std::shared_ptr<workflows::signal_loop> loop)
      : run_{&run}, loop_{std::move(loop)} {
    run.add_signal_handler(loop_);
  }
  // Takes over the handler.
  signal_guard(signal_guard&& other) noexcept = default;
  // Removes its own handler, and takes over the other.
  signal_guard& operator=(signal_guard&& other) noexcept {
    signal_guard old{std::move(other)};
    std::swap(run_, old.run_);
    loop_.swap(old.loop_);
    return *this;
  }
  ~signal_guard() { dismiss(); }

  // Removes the handler before the end of the scope. Later signals are kept for the code.
  void dismiss() noexcept {
    if (const auto loop = std::move(loop_)) run_->remove_signal_handler(*loop);
  }

private:
  workflows::execution* run_ = nullptr;
  std::shared_ptr<workflows::signal_loop> loop_;
};

// The wait for a predicate. It starts when it is awaited, on its own or in `any`, `race` or `all`.
class [[nodiscard]] condition_step {
public:
  // Called by `workflow`.
  explicit condition_step(std::function<bool()> predicate)
      : wait_{std::make_shared<workflows::condition_wait>(std::move(predicate))} {}

  // The wait gives false after this time.
  condition_step within(time_span time) const {
    wait_->set_limit(std::max(time.value(), std::chrono::milliseconds{0}));
    return *this;
  }
  // Returns what `co_await` gives: true if the predicate has held. The wait must have ended.
  [[nodiscard]] bool result() const { return wait_->outcome().end == workflows::step_end::done; }
  // The untyped wait.
  [[nodiscard]] const std::shared_ptr<workflows::condition_wait>& raw() const noexcept { return wait_; }

private:
  std::shared_ptr<workflows::condition_wait> wait_;
};

}  // namespace posthorn
