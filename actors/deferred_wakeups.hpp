// Lets a scheduler thread postpone the wake-up of another thread while it runs several durable actors of one kind in a
// row. Their tasks for a worker then share one frame and one write. Nothing is postponed if no other actor was waiting.
//
// Threads   each has its own state. A thread that never calls `before_job` postpones nothing.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>

namespace posthorn {

class deferred_wakeups {
public:
  // A wake-up waits for at most this many jobs, including the one that has caused it.
  static constexpr std::size_t jobs_max = 8;

  // Runs `wake` now, or after a later job. The caller's kind must have no handlers that could block this thread.
  static void add(std::function<void()> wake);

  // The scheduler calls the rest. `line` is nullopt unless the job is a durable actor (fair_sharing.hpp).
  static void before_job(std::optional<std::size_t> line, bool has_successors);
  [[nodiscard]] static bool empty() noexcept;
  // A thread calls it before it sleeps.
  static void run_all();
};

}  // namespace posthorn
