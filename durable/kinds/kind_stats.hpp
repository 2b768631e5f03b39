// Counts what the actors of one kind do, for the metrics.
//
// Ownership   the counters are those of the actor system, and live as long as it does.
// Threads     any.
#pragma once

#include "broker/telemetry/load_meters.hpp"
#include "mailbox/queue/dead_letter.hpp"

#include <caf/actor_system.hpp>
#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/histogram.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

namespace posthorn {

// The events of a workflow's run that the metrics count.
enum class run_event : std::uint8_t {
  started,
  completed,
  failed,
  cancelled,
  terminated,
  // These are incidents.
  compensation_failed,
  compensation_skipped,
  unknown_outcome,
  unread_signal,
  other_input,
  cleanup_failed,
  reset,
  asked_again,
  reply_lost,
  // These are the outcomes of updates.
  update_answered,
  update_refused,
  update_unanswered
};

class kind_stats {
public:
  kind_stats(caf::actor_system& system, const std::string& kind, bool is_workflow = false);
  // The name of a deleted kind may return as that of a workflow.
  void add_run_counters(caf::actor_system& system, const std::string& kind);

  void on_turn(std::chrono::nanoseconds took, bool has_failed) const noexcept {
    all_->seconds->observe(std::chrono::duration<double>(took).count());
    if (has_failed) all_->failures->inc();
    if (group_turns_) group_turns_->fetch_add(1, std::memory_order_relaxed);
  }
  // This copy also counts its turns in the counter of its actor's Raft group, which is created if it is null.
  using turn_counter = std::shared_ptr<std::atomic<std::uint64_t>>;
  void count_turns_in(turn_counter& counter) {
    if (!counter) counter = std::make_shared<std::atomic<std::uint64_t>>(0);
    group_turns_ = counter;
  }
  // A turn was begun, and has to run again because it waits.
  void on_turn_discarded() const noexcept { all_->discarded_turns->inc(); }
  void on_query(bool has_failed) const noexcept { all_->queries[has_failed ? 1 : 0]->inc(); }
  void on_forgotten() const noexcept { all_->forgotten->inc(); }
  void on_reply_dropped() const noexcept { all_->dropped_replies->inc(); }
  void on_call_dropped() const noexcept { all_->dropped_calls->inc(); }
  void on_request_repeated() const noexcept { all_->repeated_requests->inc(); }
  void on_reply_erased() const noexcept { all_->erased_replies->inc(); }
  // Only for a workflow.
  void on_run(run_event what) const noexcept { all_->runs[static_cast<std::size_t>(what)]->inc(); }
  // Counts a dead-lettered message.
  void on_death(death_reason why) const noexcept { all_->deaths[static_cast<std::size_t>(why)]->inc(); }

  // All copies of these stats share it.
  [[nodiscard]] kind_meter& meter() const noexcept { return *all_->meter; }

  [[nodiscard]] std::uint64_t turn_count() const noexcept {
    std::int64_t count = 0;
    for (const auto& bucket : all_->seconds->buckets()) count += bucket.count.value();
    return static_cast<std::uint64_t>(count);
  }
  [[nodiscard]] std::uint64_t failure_count() const noexcept {
    return static_cast<std::uint64_t>(all_->failures->value());
  }
  // Returns 0 unless the kind is a workflow.
  [[nodiscard]] std::uint64_t count_of(run_event what) const noexcept {
    const auto* const counter = all_->runs[static_cast<std::size_t>(what)];
    return counter == nullptr ? 0 : static_cast<std::uint64_t>(counter->value());
  }

private:
  // Each awake actor has copies of the stats, so they share this part.
  struct counters {
    std::shared_ptr<kind_meter> meter = std::make_shared<kind_meter>();
    caf::telemetry::dbl_histogram* seconds = nullptr;
    caf::telemetry::int_counter* failures = nullptr;
    caf::telemetry::int_counter* discarded_turns = nullptr;
    caf::telemetry::int_counter* forgotten = nullptr;
    caf::telemetry::int_counter* dropped_replies = nullptr;
    caf::telemetry::int_counter* dropped_calls = nullptr;
    caf::telemetry::int_counter* repeated_requests = nullptr;
    caf::telemetry::int_counter* erased_replies = nullptr;
    std::array<caf::telemetry::int_counter*, 17> runs{};    // by run_event
    std::array<caf::telemetry::int_counter*, 2> queries{};  // answered, and failed
    std::array<caf::telemetry::int_counter*, 4> deaths{};   // by death_reason
  };

  std::shared_ptr<const counters> all_;
  turn_counter group_turns_;  // null unless the actor is replicated
};

}  // namespace posthorn
