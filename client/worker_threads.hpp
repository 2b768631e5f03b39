// The open tasks of a C++ worker, and the threads that run them.
//
// Only `width` tasks compute at once. A task that waits for the node, that may block, or that has run for a while
// leaves its place to the next. So a stuck handler does not stop other actors, and the worker's credit bounds the threads.
//
// Threads   the thread of each connection calls the public functions. An outbox stands for its connection.
#pragma once

#include "client/worker_outbox.hpp"
#include "durable/workers/worker_side/worker_task.hpp"

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <thread>
#include <unordered_map>

namespace posthorn::workers {

class worker_threads {
public:
  using clock = std::chrono::steady_clock;
  struct rules {
    std::function<void(worker_task&)> run;                // must not throw
    std::set<std::string, std::less<>> blocking_kinds{};  // their handlers may block
    unsigned width = 1;
    // By workflow kind: how long its code may run without yielding.
    std::map<std::string, std::chrono::milliseconds, std::less<>> run_timeouts{};
    std::map<std::string, std::size_t, std::less<>> calls_at_once{};  // by activity, if it has a limit
  };
  struct status {
    std::size_t queued = 0, running = 0;
  };
  struct stuck_task {
    std::string actor;
    bool is_call = false;
  };

  explicit worker_threads(rules given);
  // Waits for the running tasks.
  ~worker_threads();
  worker_threads(const worker_threads&) = delete;
  worker_threads& operator=(const worker_threads&) = delete;

  // Handles `task`, `value` and `abort`, and ignores all other items. Throws `invalid_item`.
  void on_item(item next, const std::shared_ptr<worker_outbox>& outbox);
  // Starts queued tasks. Call it again soon while some remain.
  status schedule();
  // Stops the runs whose code has exceeded its timeout, and aborts their tasks. Returns their names.
  [[nodiscard]] std::vector<std::string> stop_hung_runs(clock::time_point now);
  // Aborts the tasks of one connection, or all tasks if `of` is null.
  void abort_all(const worker_outbox* of = nullptr);
  // Returns the tasks that still run, although they were aborted before this time.
  [[nodiscard]] std::vector<stuck_task> aborted_before(clock::time_point time);

private:
  class task;
  using task_ptr = std::shared_ptr<task>;

  void work();
  // The caller of these three holds the lock.
  [[nodiscard]] task_ptr take_next();
  void leave_place(task& which);
  void wake_threads();

  const rules rules_;
  std::mutex mutex_;
  std::condition_variable has_work_;
  std::unordered_map<grant_id, task_ptr> granted_;  // on the current connections
  std::deque<task_ptr> queued_;
  std::vector<task*> running_, computing_;
  std::size_t slow_count_ = 0;  // the running tasks that have lost their places because they took too long
  std::vector<std::thread> threads_;
  bool is_ending_ = false;
};

}  // namespace posthorn::workers
