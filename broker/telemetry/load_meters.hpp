// The counters from which broker/monitoring/load_history.hpp samples the load of queues and kinds.
//
// Threads   actors write, and any thread reads, unless a field says otherwise.
#pragma once

#include "mailbox/queue/backlog_growth.hpp"
#include "mailbox/queue/latency_buckets.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace posthorn {

// The latencies that were sampled since the history last took them.
class latency_meter {
public:
  void note(std::int64_t nanoseconds) noexcept {
    counts_[latency_bucket_of(nanoseconds)].fetch_add(1, std::memory_order_relaxed);
  }
  // Returns the count of one bucket, and resets it.
  [[nodiscard]] std::uint32_t take(std::size_t at) noexcept {
    return counts_[at].exchange(0, std::memory_order_relaxed);
  }

private:
  std::array<std::atomic<std::uint32_t>, latency_bounds.size() + 1> counts_{};
};

// The totals of all actors of one kind on this node.
struct kind_meter {
  std::atomic<std::uint64_t> in{0}, out{0};             // since the history last took them
  std::atomic<std::int64_t> depth{0}, depth_asleep{0};  // of the actors that are awake, and of the others
  latency_meter latency;
};

// A queue has this in addition to the counters of its `queue_stats`.
struct queue_meter {
  latency_meter latency;

  // The queue's actor calls this every few seconds while it has work.
  void watch_growth(std::int64_t now, std::int64_t depth, std::int64_t published) noexcept {
    growth_.note(now, depth, published);
    watched_at.store(now, std::memory_order_relaxed);
    depth_before_growth.store(growth_.depth_at_start(), std::memory_order_relaxed);
    growing_since.store(growth_.is_growing() ? growth_.since() : 0, std::memory_order_relaxed);
  }
  std::atomic<std::int64_t> growing_since{0};  // by the node's clock for durations; 0: it does not grow
  std::atomic<std::int64_t> depth_before_growth{0}, watched_at{0};

  // The counters at the last sample. Only the history uses this, under its mutex.
  struct baseline {
    std::uint64_t in = 0, out = 0, depth = 0;
    std::int64_t idle_since = 0;    // the first tick after the last change; 0: it was never sampled
    std::int64_t first_change = 0;  // a tick; 0: it has always been idle
  };
  baseline sampled;

private:
  backlog_growth growth_;
};

}  // namespace posthorn
