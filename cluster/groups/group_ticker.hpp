// The timer of a node's journal groups. It ticks at `group_tick` for a while after each call of `hurry`, and
// otherwise at `quiet_tick`. At the fast rate alone, an idle member took 2.4 % of a core.
//
// Threads   the cluster's.
#pragma once

#include "cluster/groups/group_context.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <utility>

namespace posthorn::cluster {

class group_ticker {
public:
  using time = std::chrono::milliseconds;

  group_ticker(group_context& node, std::function<void()> on_tick)
      : node_{node}, on_tick_{std::move(on_tick)} {}

  void start() {
    hurry();
    tick_now();
  }
  void hurry() {
    if (!node_.settings.slows_when_quiet) return;
    hurries_until_ = node_.nodes.awake_time() + hurry_time;
    if (std::exchange(interval_, group_tick) != group_tick) tick_now();
  }
  // The next tick comes within this time.
  [[nodiscard]] time interval() const noexcept { return interval_; }

private:
  // This outlasts an election, and every permit of a node that was lost.
  static constexpr time hurry_time{2000};

  void tick_now() {
    node_.network.post([this, serial = ++serial_] { tick(serial); });
  }
  void tick(std::uint64_t serial) {
    if (serial != serial_) return;
    const bool is_quiet = node_.nodes.awake_time() >= hurries_until_ && node_.settings.slows_when_quiet;
    interval_ = is_quiet ? quiet_tick : group_tick;
    node_.nodes.set_tick(interval_);
    node_.network.at_next(interval_, [this, serial] { tick(serial); });
    on_tick_();
  }

  group_context& node_;
  std::function<void()> on_tick_;
  time interval_ = group_tick, hurries_until_{0};
  std::uint64_t serial_ = 0;  // A timer with an older serial is cancelled.
};

}  // namespace posthorn::cluster
