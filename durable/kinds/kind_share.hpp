// Adds the messages, the depth and the sampled latency of one durable actor to the meter of its kind.
//
// Ownership   the kind's stats outlive it. When it ends, it takes the actor's depth out of the meter.
// Threads     only the actor uses it.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "mailbox/queue/arrival_times.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>

namespace posthorn {

class kind_share {
public:
  // `kind` is null for a mailbox that belongs to no kind, which then counts nowhere.
  kind_share(const kind_stats* kind, const queue_port& port)
      : meter_{kind == nullptr ? nullptr : &kind->meter()}, in_{published_to(port)} {}
  ~kind_share() { set_depth(0); }
  kind_share(const kind_share&) = delete;
  kind_share& operator=(const kind_share&) = delete;

  // One message at a time is timed, from its arrival to the end of its turn.
  void watch(std::span<const delivery> next, const arrival_times& arrivals, std::int64_t now) {
    if (meter_ == nullptr || next.empty() || holder_ != consumer_id{}) return;
    holder_ = next.front().to;
    watched_ = next.front().at;
    const auto came = arrivals.time_of(watched_);
    arrived_at_ = actor_status::now() - (came == 0 ? 0 : std::max<std::int64_t>(0, now - came)) * 1'000'000;
  }
  // `count` turns have gone well.
  void on_turns(std::uint64_t count, bool has_failed, const mailbox& box) {
    if (meter_ == nullptr) return;
    if (count != 0) meter_->out.fetch_add(count, std::memory_order_relaxed);
    if (holder_ == consumer_id{} || box.holds(holder_, watched_)) return;
    if (count != 0 && !has_failed) meter_->latency.note(actor_status::now() - arrived_at_);
    holder_ = {};
  }
  void report(const queue_port& port, std::uint64_t depth) {
    if (meter_ == nullptr) return;
    if (const auto in = published_to(port); in != in_)
      meter_->in.fetch_add(in - std::exchange(in_, in), std::memory_order_relaxed);
    set_depth(static_cast<std::int64_t>(depth));
  }

private:
  static std::uint64_t published_to(const queue_port& port) {
    const auto* const stats = port.known_figures();
    return stats == nullptr ? 0 : static_cast<std::uint64_t>(stats->count(queue_event::published));
  }
  void set_depth(std::int64_t depth) noexcept {
    if (depth != depth_)
      meter_->depth.fetch_add(depth - std::exchange(depth_, depth), std::memory_order_relaxed);
  }

  kind_meter* const meter_;
  std::uint64_t in_;
  std::int64_t depth_ = 0;
  consumer_id holder_{};  // of the watched message; 0 if there is none
  sequence watched_{};
  std::int64_t arrived_at_ = 0;  // steady clock, nanoseconds
};

}  // namespace posthorn
