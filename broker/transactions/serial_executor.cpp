#include "broker/transactions/serial_executor.hpp"

#include "actors/simulation.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/failure_streak.hpp"

#include <caf/action.hpp>

namespace posthorn::two_phase_commit {

void serial_executor::post(job work, bool is_slow) {
  std::unique_lock held{mutex_};
  if (is_stopped_) return;
  jobs_.push_back({std::move(work), is_slow});
  if (std::exchange(has_runner_, true)) return;
  drain(std::move(held), /*is_reader_thread=*/false);
}

void serial_executor::post_after(std::chrono::milliseconds delay, job work) {
  auto& clock = node_.system.clock();
  clock.schedule(clock.now() + delay,
                 caf::make_action([self = shared_from_this(), work = std::move(work)] { self->post(work); }));
}

void serial_executor::stop() {
  std::deque<entry> dropped;
  std::unique_lock held{mutex_};
  is_stopped_ = true;
  dropped.swap(jobs_);
  idle_.wait(held, [this] { return busy_count_ == 0; });
}

void serial_executor::drain(std::unique_lock<std::mutex> held, bool is_reader_thread) {
  // The posting thread has work of its own, so a reader thread takes over after this many jobs.
  constexpr unsigned inline_count_max = 256;
  ++busy_count_;
  for (unsigned count = 0; !is_stopped_; ++count) {
    has_runner_ = !jobs_.empty();
    if (!has_runner_) break;
    if (!is_reader_thread && (jobs_.front().is_slow || count == inline_count_max)) {
      held.unlock();
      node_.readers->post([self = shared_from_this()] { self->drain(std::unique_lock{self->mutex_}, true); });
      held.lock();
      break;
    }
    auto next = std::exchange(jobs_.front().work, nullptr);
    jobs_.pop_front();
    held.unlock();
    const bool has_crashed = !run(next);
    next = nullptr;  // Its destructor may post.
    held.lock();
    is_stopped_ = is_stopped_ || has_crashed;
  }
  if (--busy_count_ == 0 && is_stopped_) idle_.notify_all();
}

// Returns false if a simulated node has crashed.
bool serial_executor::run(const job& work) noexcept {
  try {
    try {
      work();
    } catch (const simulated_crash&) {
      throw;
    } catch (...) {
      node_.on_fatal("an internal error stopped the transaction manager: " + cause_of_failure());
    }
  } catch (const simulated_crash&) {
    return false;
  }
  return true;
}

}  // namespace posthorn::two_phase_commit
