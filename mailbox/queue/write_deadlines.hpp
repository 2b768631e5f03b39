// The times by which the unwritten messages of a mailbox have to go into a batch. Until then, an ack can save the
// write (ADR 30). After a missed deadline, no message waits for a while, and for longer after each further miss.
//
// Threads   a plain value.
#pragma once

#include "base/backoff.hpp"
#include "base/ring.hpp"
#include "mailbox/message/ids.hpp"

#include <algorithm>
#include <cstdint>

namespace posthorn {

class write_deadlines {
public:
  // Times are in milliseconds. The new messages may wait for `delay`, which may be 0.
  void add(sequence_range fresh, std::int64_t now, std::int64_t delay) {
    // The present millisecond may be nearly over.
    const auto due = delay == 0 || now < paused_until_ ? 0 : now + delay + 1;
    if (open_.empty()) {
      if (due == 0) return;
      open_.push_back({{fresh.first.value - 1}, 0});  // Earlier messages must not wait.
    }
    while (!open_.empty() && open_.back().due >= due) open_.pop_back();
    open_.push_back({fresh.last, due});
  }
  // Returns until when the messages from `first_unwritten` on may wait. 0 means that they are written now.
  [[nodiscard]] std::int64_t next(sequence first_unwritten, std::int64_t now) {
    for (; !open_.empty() && open_.front().last < first_unwritten; open_.pop_front()) {
      if (open_.front().due != 0) pause_ -= (pause_ + recovery_steps - 1) / recovery_steps;
    }
    const auto due = open_.empty() ? 0 : open_.front().due;
    if (due > now) return due;
    if (due != 0) {
      pause_ = next_backoff(pause_, pause_min, pause_max);
      paused_until_ = now + pause_;
    }
    clear();
    return 0;
  }
  // The messages are written for another reason.
  void clear() {
    while (!open_.empty()) open_.pop_back();
  }
  [[nodiscard]] bool empty() const noexcept { return open_.empty(); }

private:
  static constexpr std::int64_t pause_min = 8, pause_max = 4000, recovery_steps = 32;

  struct deadline {
    sequence last{};
    std::int64_t due = 0;
  };
  ring<deadline> open_;  // ascending in both fields
  std::int64_t pause_ = 0, paused_until_ = 0;
};

}  // namespace posthorn
