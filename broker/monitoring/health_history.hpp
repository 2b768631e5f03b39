// Samples the main metrics of the node every 10 s, and keeps them in memory for 24 hours, so that the overview
// can show their history.
//
// Threads   `watch` from one thread at a time; everything else from any.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string_view>
#include <vector>

namespace posthorn {

class broker;
struct saved_health;

class health_history {
public:
  static constexpr std::int64_t interval_ms = 10'000;
  static constexpr std::size_t notes_max = 8640;
  // Rates and the sync latency are averages since the previous sample. `waiting` is `ready` without the messages that streams retain.
  static constexpr std::array<std::string_view, 18> names{"published_per_s",
                                                          "confirmed_per_s",
                                                          "delivered_per_s",
                                                          "acknowledged_per_s",
                                                          "syncs_per_s",
                                                          "sync_us",
                                                          "ready",
                                                          "unacknowledged",
                                                          "connections",
                                                          "channels",
                                                          "memory_bytes",
                                                          "disk_free_bytes",
                                                          "waiting",
                                                          "turns_per_s",
                                                          "failed_turns_per_s",
                                                          "runs_started_per_s",
                                                          "runs_completed_per_s",
                                                          "runs_failed_per_s"};

  struct note {
    std::int64_t at = 0;  // milliseconds since 1970
    std::array<float, names.size()> figures{};
  };

  // `load_history` calls this at the start and at each tick. It may wait for the registry of durable actors.
  void watch(const broker& node);
  // Returns the samples from this time on, the oldest first.
  [[nodiscard]] std::vector<note> since(std::int64_t from) const;

  // Returns the samples at the resolutions of mailbox/queue/load_series.hpp. Times are in milliseconds since 1970.
  [[nodiscard]] saved_health to_save(std::int64_t now) const;
  // Adds the samples of earlier runs. Each gets the means of its row.
  void restore(const saved_health& saved, std::int64_t now);

private:
  std::int64_t noted_at_ = 0;
  std::array<double, names.size()> totals_{};  // as they were at the last note

  mutable std::mutex mutex_;
  std::deque<note> notes_;
};

}  // namespace posthorn
