// Runs the steps of a node's transactions one at a time, in order. The thread that posts a job runs it, unless
// another is running jobs already. So a small commit needs no thread switch, and no job is re-entered.
//
// Threads   any. The caller of `post` must hold no lock that a job may need.
// Errors    a job that throws ends the process, since only the store then knows what is committed.
#pragma once

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

namespace posthorn {
struct node_context;
}

namespace posthorn::two_phase_commit {

class serial_executor : public std::enable_shared_from_this<serial_executor> {
public:
  using job = std::function<void()>;

  explicit serial_executor(node_context& node) noexcept : node_{node} {}

  // A slow job runs on a reader thread.
  void post(job work, bool is_slow = false);
  // Only a job may call this.
  void post_after(std::chrono::milliseconds delay, job work);
  // Waits for the running job. All others are dropped, now and later.
  void stop();

  // Returns a function for any thread, which posts `step` with its arguments.
  template <class Step>
  [[nodiscard]] auto wrap(Step step, bool is_slow = false) {
    return [self = shared_from_this(), step = std::move(step), is_slow](auto... arguments) {
      self->post(std::bind_front(step, std::move(arguments)...), is_slow);
    };
  }

private:
  struct entry {
    job work;
    bool is_slow = false;
  };

  void drain(std::unique_lock<std::mutex> held, bool is_reader_thread);
  [[nodiscard]] bool run(const job& work) noexcept;

  node_context& node_;
  std::mutex mutex_;  // It guards the following.
  std::condition_variable idle_;
  std::deque<entry> jobs_;
  unsigned busy_count_ = 0;  // These threads use `node_` now.
  bool has_runner_ = false, is_stopped_ = false;
};

}  // namespace posthorn::two_phase_commit
