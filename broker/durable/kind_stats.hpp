// Counts what the actors of one kind do, for the metrics.
//
// Ownership   the counters are those of the actor system, and live as long as it does.
// Threads     any.
#pragma once

#include "mailbox/queue/dead_letter.hpp"

#include <caf/actor_system.hpp>
#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/histogram.hpp>

#include <array>
#include <chrono>
#include <cstdint>
#include <string>

namespace posthorn {

// What happens to the run of a workflow.
enum class run_event : std::uint8_t { started, completed, failed, cancelled };

class kind_stats {
public:
  kind_stats(caf::actor_system& system, const std::string& kind, bool is_workflow = false);

  void on_turn(std::chrono::nanoseconds took, bool has_failed) const noexcept {
    seconds_->observe(std::chrono::duration<double>(took).count());
    if (has_failed) failures_->inc();
  }
  void on_query(bool has_failed) const noexcept { queries_[has_failed ? 1 : 0]->inc(); }
  void on_forgotten() const noexcept { forgotten_->inc(); }
  void on_reply_dropped() const noexcept { dropped_replies_->inc(); }
  void on_request_repeated() const noexcept { repeated_requests_->inc(); }
  // Only for a workflow.
  void on_run(run_event what) const noexcept { runs_[static_cast<std::size_t>(what)]->inc(); }
  // Counts a dead-lettered message.
  void on_death(death_reason why) const noexcept { deaths_[static_cast<std::size_t>(why)]->inc(); }

  [[nodiscard]] std::uint64_t turn_count() const noexcept {
    std::int64_t count = 0;
    for (const auto& bucket : seconds_->buckets()) count += bucket.count.value();
    return static_cast<std::uint64_t>(count);
  }
  [[nodiscard]] std::uint64_t failure_count() const noexcept {
    return static_cast<std::uint64_t>(failures_->value());
  }

private:
  caf::telemetry::dbl_histogram* seconds_;
  caf::telemetry::int_counter* failures_;
  caf::telemetry::int_counter* forgotten_;
  caf::telemetry::int_counter* dropped_replies_;
  caf::telemetry::int_counter* repeated_requests_;
  std::array<caf::telemetry::int_counter*, 4> runs_{};     // by run_event
  std::array<caf::telemetry::int_counter*, 2> queries_{};  // answered, and failed
  std::array<caf::telemetry::int_counter*, 4> deaths_{};   // by death_reason
};

using kind_figures = kind_stats;  // the name in 0.2

}  // namespace posthorn
