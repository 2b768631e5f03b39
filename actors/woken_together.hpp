// While this stands, the actors of queues that its thread wakes go to the scheduler together: one lock and one wake-up of a thread
// for many of them. Otherwise a worker falls asleep and is woken again for every few queues of a chunk.
//
// Ownership   on the stack of the thread that wakes them, which must not wait for any of them meanwhile.
#pragma once

#include <caf/resumable.hpp>

#include <array>
#include <cstddef>
#include <span>

namespace posthorn {

// The scheduler's line of the actors of queues.
class job_line {
public:
  virtual void add_all(std::span<caf::resumable* const> jobs) = 0;

protected:
  ~job_line() = default;
};

class woken_together {
public:
  woken_together() noexcept;
  ~woken_together();
  woken_together(const woken_together&) = delete;
  woken_together& operator=(const woken_together&) = delete;

  // For the scheduler. True: the job comes to `line` a moment later.
  static bool take(job_line& line, caf::resumable* job);

private:
  // So many are gathered in about a tenth of a millisecond, for which the first of them waits.
  static constexpr std::size_t jobs_max = 128;

  void hand_over();

  job_line* line_ = nullptr;
  std::array<caf::resumable*, jobs_max> jobs_;
  std::size_t count_ = 0;
  woken_together* outer_;
};

}  // namespace posthorn
