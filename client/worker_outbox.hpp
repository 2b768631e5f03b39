// Collects the items that the handlers of a C++ worker send over one connection. The worker's credit bounds them.
//
// Threads   any adds. The connection's thread takes, and polls `wake_descriptor`.
// Errors    the constructor throws `std::system_error`.
#pragma once

#include "durable/workers/protocol/frame.hpp"

#include <atomic>
#include <chrono>
#include <mutex>

namespace posthorn::workers {

class worker_outbox {
public:
  worker_outbox();
  ~worker_outbox();
  worker_outbox(const worker_outbox&) = delete;
  worker_outbox& operator=(const worker_outbox&) = delete;

  // Throws `invalid_item` if the item fits no frame.
  void add(const item& next);
  // Wakes the connection's thread for the items that were added.
  void flush();

  [[nodiscard]] int wake_descriptor() const noexcept { return wake_; }
  // If the caller `returns_soon`, only `flush` wakes it, so that many results share a frame.
  [[nodiscard]] std::vector<std::string> take(bool returns_soon);

  // No task of this connection starts from this time on, until it is moved. A process that was frozen may run any
  // thread first.
  std::atomic<std::chrono::steady_clock::time_point> start_deadline =
      std::chrono::steady_clock::time_point::max();

private:
  const int wake_;
  std::mutex mutex_;
  frame_builder open_;
  std::vector<std::string> frames_;
  bool is_woken_ = false, returns_soon_ = false;
};

}  // namespace posthorn::workers
