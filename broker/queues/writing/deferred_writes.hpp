// Wakes the queues whose deferred write is due. Most of these writes are saved by an ack, and a timer for each would
// wake its queue all the same (ADR 30).
//
// Threads   any. The committer calls `wake_due`.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

namespace posthorn {

struct queue_port;

class deferred_writes {
public:
  // The committer's timer.
  static constexpr std::uint64_t tick_number = 5;
  static constexpr std::chrono::milliseconds interval{2};

  // The queue has set its `write_due` to this time.
  void add(queue_port& queue, std::int64_t due);
  // Returns true if it has to be called again after `interval`.
  [[nodiscard]] bool wake_due(std::int64_t now);

private:
  struct entry {
    std::int64_t due = 0;
    std::weak_ptr<queue_port> queue;
  };

  std::mutex mutex_;
  std::vector<entry> entries_;
};

}  // namespace posthorn
