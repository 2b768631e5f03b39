// Runs the `run` and `step` tasks of a C++ worker, and keeps the executions of the runs that had a task last.
//
// Threads   any. A task takes its execution out of the cache, so the code of a run needs no lock.
// Errors    `task_aborted`, and `turn_error` from a read of the history. Other errors stop the run.
#pragma once

#include "durable/workers/worker_side/worker_task.hpp"

#include <memory>
#include <string>

namespace posthorn {
struct actor_kind;
}

namespace posthorn::workers {

class run_tasks {
public:
  // With 0, each event replays its run.
  run_tasks(std::size_t cached_runs_max, std::string release);
  ~run_tasks();
  run_tasks(const run_tasks&) = delete;
  run_tasks& operator=(const run_tasks&) = delete;

  void run(const actor_kind& kind, worker_task& task);

private:
  class cache;

  [[nodiscard]] item answer(const actor_kind& kind, worker_task& task);
  void run_step(const actor_kind& kind, worker_task& task);

  const std::unique_ptr<cache> cache_;
  const std::string release_;
};

}  // namespace posthorn::workers
