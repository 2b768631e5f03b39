// Runs each task of a C++ worker with the code of its kind.
//
// Threads   any number of threads may run tasks at once.
#pragma once

#include "durable/workers/worker_side/worker_task.hpp"

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {
struct actor_kind;
}

namespace posthorn::workers {

class run_tasks;

class task_runner {
public:
  // `release` is the name of the worker's release.
  task_runner(std::vector<std::shared_ptr<const actor_kind>> kinds, std::size_t cached_runs_max,
              std::string release = {});
  ~task_runner();
  task_runner(const task_runner&) = delete;
  task_runner& operator=(const task_runner&) = delete;

  // Blocks until the task's code has ended. An error becomes the task's result, so this does not throw.
  void run(worker_task& task);

private:
  void dispatch(worker_task& task);

  std::map<std::string, std::shared_ptr<const actor_kind>, std::less<>> kinds_;
  std::unique_ptr<run_tasks> runs_;
};

}  // namespace posthorn::workers
