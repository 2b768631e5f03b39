// Counts and rates of the messages published to an exchange, and of the copies that it routed to queues. All
// copies of a topology share one instance per exchange.
//
// Threads   any.
#pragma once

#include "base/recent_change.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace posthorn {

class exchange_stats {
public:
  // Messages in, copies out, and unroutable messages.
  using change = recent_change<3>;

  // `now` is in milliseconds of a monotonic clock.
  void add(std::int64_t now, std::uint64_t in, std::uint64_t out, std::uint64_t unwanted = 0) noexcept {
    // The thread that advances `mark_due_` writes the mark, so there is one writer at a time.
    auto due = mark_due_.load(std::memory_order_relaxed);
    if (now >= due && mark_due_.compare_exchange_strong(due, now + change::window))
      change_.mark(now, numbers());
    counts_[0].fetch_add(static_cast<std::int64_t>(in), std::memory_order_relaxed);
    counts_[1].fetch_add(static_cast<std::int64_t>(out), std::memory_order_relaxed);
    if (unwanted != 0) counts_[2].fetch_add(static_cast<std::int64_t>(unwanted), std::memory_order_relaxed);
  }

  [[nodiscard]] change::numbers numbers() const noexcept {
    return {counts_[0].load(std::memory_order_relaxed), counts_[1].load(std::memory_order_relaxed),
            counts_[2].load(std::memory_order_relaxed)};
  }
  [[nodiscard]] change::rates rates(std::int64_t now) const noexcept {
    return change_.per_second(now, numbers());
  }

  // Counts the messages without a key, which go to the partitions of a Kafka topic in turn.
  [[nodiscard]] std::uint64_t next_turn() noexcept { return turn_.fetch_add(1, std::memory_order_relaxed); }

private:
  std::array<std::atomic<std::int64_t>, 3> counts_{};
  std::atomic<std::int64_t> mark_due_{0};
  change change_;
  std::atomic<std::uint64_t> turn_{0};
};

}  // namespace posthorn
