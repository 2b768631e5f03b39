// While this object exists, the mailboxes and other actors of the node that its thread wakes are passed to the
// scheduler as a batch, with one lock and one thread wake-up. Otherwise a worker would sleep and be woken again for
// every few queues of a chunk.
//
// Ownership   on the stack of the thread that wakes them, which must not wait for any of them meanwhile.
#pragma once

#include <caf/resumable.hpp>

#include <array>
#include <cstddef>
#include <span>

namespace posthorn {

// The scheduler's run queue.
class job_line {
public:
  virtual void add_all(std::span<caf::resumable* const> jobs) = 0;

protected:
  ~job_line() = default;
};

class woken_together {
public:
  // Collecting this many jobs takes about 0.1 ms, which is how long the first of them waits.
  static constexpr std::size_t jobs_max = 128;

  woken_together() noexcept;
  ~woken_together();
  woken_together(const woken_together&) = delete;
  woken_together& operator=(const woken_together&) = delete;

  // Called by the scheduler. Returns true if the job was added to the batch, and will reach `line` a moment
  // later.
  static bool take(job_line& line, caf::resumable* job);
  // Returns true if this thread has such an object.
  [[nodiscard]] static bool is_active() noexcept;

private:
  void hand_over();

  job_line* line_ = nullptr;
  std::array<caf::resumable*, jobs_max> jobs_;
  std::size_t count_ = 0;
  woken_together* outer_;
};

}  // namespace posthorn
