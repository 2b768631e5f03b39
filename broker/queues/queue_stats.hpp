// Counts and rates of the messages that entered and left a queue.
//
// Written by the queue's actor: `add` while it handles a message, `publish` at the end. Read by anyone.
#pragma once

#include "base/recent_change.hpp"
#include "broker/telemetry/load_meters.hpp"
#include "broker/telemetry/node_stats.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

namespace posthorn {

class queue_stats {
public:
  // The rates of the events, followed by those of the ready and the unacked message counts.
  using change = recent_change<queue_event_count + 2>;

  // `all` holds the totals for all queues of this type, which are updated as well.
  explicit queue_stats(type_figures& all, bool has_meter = false)
      : all_{all}, meter_{has_meter ? std::make_unique<queue_meter>() : nullptr} {}

  void add(queue_event what, std::uint64_t count = 1) noexcept {
    recent_[static_cast<std::size_t>(what)] += static_cast<std::int64_t>(count);
  }
  void publish(std::int64_t now, std::uint64_t ready, std::uint64_t held, std::uint64_t consumers) noexcept {
    if (change_.is_due(now)) [[unlikely]] {
      const auto before = numbers();
      change_.mark(now, before);
      if (meter_) {
        meter_->watch_growth(now, static_cast<std::int64_t>(ready + held),
                             before[static_cast<std::size_t>(queue_event::published)]);
      }
    }
    for (std::size_t i = 0; i < queue_event_count; ++i) {
      if (recent_[i] == 0) continue;
      all_.events[i].fetch_add(recent_[i], std::memory_order_relaxed);
      set(i, totals_[i].load(std::memory_order_relaxed) + recent_[i]);
      recent_[i] = 0;
      if (i != static_cast<std::size_t>(queue_event::published))
        taken_at_.store(now, std::memory_order_relaxed);
    }
    if (const auto more = set(queue_event_count, static_cast<std::int64_t>(ready)); more != 0)
      all_.ready.fetch_add(more, std::memory_order_relaxed);
    if (const auto more = set(queue_event_count + 1, static_cast<std::int64_t>(held)); more != 0)
      all_.held.fetch_add(more, std::memory_order_relaxed);
    const auto consumers_now = static_cast<std::int64_t>(consumers);
    if (consumers_now == 0 && consumers_ != 0) taken_at_.store(now, std::memory_order_relaxed);
    if (const auto more = consumers_now - std::exchange(consumers_, consumers_now); more != 0)
      all_.consumers.fetch_add(more, std::memory_order_relaxed);
  }
  // A proxy mirrors the stats that its queue's owner node has reported; they are not added to this node's
  // totals. Only one thread may call this, and `publish` must then not be called.
  void mirror(const change::numbers& numbers, const change::rates& rates) {
    if (!told_rates_) told_rates_ = std::make_unique<std::atomic<double>[]>(rates.size());
    for (std::size_t i = 0; i < numbers.size(); ++i) {
      set(i, numbers[i]);
      told_rates_[i].store(rates[i], std::memory_order_relaxed);
    }
    is_mirror_.store(true, std::memory_order_release);
  }

  // Null for a proxy, and for the mailbox of a durable actor, which counts for its kind.
  [[nodiscard]] queue_meter* meter() const noexcept { return meter_.get(); }
  [[nodiscard]] std::int64_t count(queue_event what) const noexcept {
    return totals_[static_cast<std::size_t>(what)].load(std::memory_order_relaxed);
  }
  [[nodiscard]] change::numbers numbers() const noexcept {
    change::numbers out{};
    for (std::size_t i = 0; i < out.size(); ++i) out[i] = totals_[i].load(std::memory_order_relaxed);
    return out;
  }
  [[nodiscard]] change::rates rates(std::int64_t now) const noexcept {
    if (!is_mirror_.load(std::memory_order_acquire)) return change_.per_second(now, numbers());
    change::rates out{};
    for (std::size_t i = 0; i < out.size(); ++i) out[i] = told_rates_[i].load(std::memory_order_relaxed);
    return out;
  }
  // Says when a message was last taken or acknowledged, or the last consumer left; 0: never.
  [[nodiscard]] std::int64_t taken_at() const noexcept { return taken_at_.load(std::memory_order_relaxed); }

  // The `timestamp` property of the next ready message, in seconds since 1970; 0 if there is none.
  std::atomic<std::int64_t> head_timestamp{0};

private:
  // Returns the difference from the previous value.
  std::int64_t set(std::size_t index, std::int64_t value) noexcept {
    const auto before = totals_[index].load(std::memory_order_relaxed);
    totals_[index].store(value, std::memory_order_relaxed);
    return value - before;
  }

  type_figures& all_;
  const std::unique_ptr<queue_meter> meter_;
  std::array<std::int64_t, queue_event_count> recent_{};  // only the actor uses this and the next field
  std::int64_t consumers_ = 0;
  std::array<std::atomic<std::int64_t>, queue_event_count + 2> totals_{};
  std::atomic<std::int64_t> taken_at_{0};
  std::atomic<bool> is_mirror_{false};
  std::unique_ptr<std::atomic<double>[]> told_rates_;
  change change_;
};

}  // namespace posthorn
