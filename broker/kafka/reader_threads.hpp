// Runs what would hold up an actor or an I/O thread: reading segment files, and decompressing batches.
//
// Threads   any. The threads start with the first job.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

namespace posthorn {

class reader_threads {
public:
  // With a count of 0, as in a simulation, a job runs within `post`.
  explicit reader_threads(unsigned count) noexcept : count_{count} {}
  ~reader_threads() { stop(); }
  reader_threads(const reader_threads&) = delete;
  reader_threads& operator=(const reader_threads&) = delete;

  // Jobs may overtake each other, and must not throw. Each caller limits how many it has open.
  void post(std::function<void()> job);
  // Waits for the running jobs. All others are destroyed without being run, now and later.
  void stop();
  // Returns null while an earlier result lives, which limits the memory for key maps.
  [[nodiscard]] std::shared_ptr<void> reserve_compaction();

private:
  void work();

  const unsigned count_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<std::function<void()>> jobs_;
  std::vector<std::jthread> threads_;
  std::weak_ptr<void> compaction_;
  bool is_stopped_ = false;
};

}  // namespace posthorn
