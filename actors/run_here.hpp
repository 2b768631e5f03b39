// Lets a thread run the actors that it has just woken itself, a moment later, instead of waking another thread for them. While
// little is to be done, most of what a message costs are threads that wake each other (ADR 11).
//
// Only actors whose work is said to be brief are taken, and only a few at a time: whoever has much to do leaves them to the
// threads of the scheduler.
//
// Ownership   on the stack of the thread that wakes them; they run when it ends.
#pragma once

#include <caf/resumable.hpp>
#include <caf/scoped_execution_unit.hpp>

#include <array>
#include <cstddef>

namespace posthorn {

class run_here {
public:
  // `takes` is false for a thread that has much to do.
  explicit run_here(caf::actor_system& system, bool takes = true) noexcept;
  ~run_here();
  run_here(const run_here&) = delete;
  run_here& operator=(const run_here&) = delete;

  // As long as it lives, whoever this thread wakes is brief, or is not.
  class brief_ones {
  public:
    explicit brief_ones(bool are_brief) noexcept;
    ~brief_ones();
    brief_ones(const brief_ones&) = delete;
    brief_ones& operator=(const brief_ones&) = delete;

  private:
    bool before_;
  };

  // For the scheduler. True: this thread runs it.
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
