// Lets a thread run the actors that it has just woken inline, a moment later, instead of waking another
// thread for them. Under light load, thread wake-ups are most of the cost of a message (ADR 11).
//
// Only actors whose work is marked as brief run inline, and only a few at a time. A busy thread leaves them
// to the scheduler's threads.
//
// Ownership   on the stack of the thread that wakes the actors; they run in the destructor.
#pragma once

#include <caf/resumable.hpp>
#include <caf/scoped_execution_unit.hpp>

#include <array>
#include <cstddef>

namespace posthorn {

class run_here {
public:
  // `takes` is false for a busy thread.
  explicit run_here(caf::actor_system& system, bool takes = true) noexcept;
  ~run_here();
  run_here(const run_here&) = delete;
  run_here& operator=(const run_here&) = delete;

  // While this object exists, the actors that this thread wakes are marked as brief, or as not brief.
  class brief_ones {
  public:
    explicit brief_ones(bool are_brief) noexcept;
    ~brief_ones();
    brief_ones(const brief_ones&) = delete;
    brief_ones& operator=(const brief_ones&) = delete;

  private:
    bool before_;
  };

  // Called by the scheduler. Returns true if this thread will run the job.
  static bool take(caf::resumable* job) noexcept;

private:
  static constexpr std::size_t jobs_max = 16;

  void run(caf::resumable* job);

  caf::scoped_execution_unit unit_;
  std::array<caf::resumable*, jobs_max> jobs_{};
  std::size_t count_ = 0;
  bool takes_;
  run_here* outer_;
};

}  // namespace posthorn
