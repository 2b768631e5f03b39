// The timers of an actor that are not durable: they have names, fall due, and then have a message that waits for its turn.
//
// A plain value; whoever owns it tells it the time. A message stands behind all that was in the mailbox when it fell due,
// and in front of what comes later. A timer has at most one message waiting: one with a period that falls due again
// meanwhile is not counted twice. That also holds while its message waits for a retry.
#pragma once

#include "broker/interfaces/timer_change.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

class volatile_timers {
public:
  static constexpr std::size_t count_max = 1000;

  using due_message = due_timer;
  // The attempts of one message share this.
  struct attempts {
    std::uint16_t failed = 0;
    std::string idempotency_key{};  // is empty until the first attempt
  };

  // Sets a timer, in the place of one of the same name, or cancels it. What waits of the one before is gone.
  void apply(timer_change change);
  // `last`: the sequence that the mailbox gave last.
  void fall_due(std::int64_t now, sequence last);
  // The next message; null: none waits.
  [[nodiscard]] const due_message* waiting() const noexcept {
    return waiting_.empty() ? nullptr : &waiting_.front();
  }
  [[nodiscard]] due_message take();
  // These three concern the next message, which must exist.
  [[nodiscard]] attempts& attempts_of_next();
  [[nodiscard]] const attempts& attempts_of_next() const;
  void retry_next_at(std::int64_t due);
  // Returns true if a message has failed, and will be tried again.
  [[nodiscard]] bool has_retries() const;
  // When the next timer falls due, in milliseconds since 1970.
  [[nodiscard]] std::optional<std::int64_t> next_due() const;

  [[nodiscard]] bool empty() const noexcept { return timers_.empty(); }
  // There is room for a timer of this name.
  [[nodiscard]] bool fits(std::string_view name, std::size_t others) const {
    return timers_.size() + others < count_max || timers_.contains(name);
  }
  void clear();

private:
  struct timer {
    envelope_ptr message;
    std::int64_t due = 0, period = 0;
    bool waits = false;  // a message of it stands in waiting_
    attempts tried{};
  };

  std::map<std::string, timer, std::less<>> timers_;
  // Timers stand here by when they fall due, unless they came once.
  std::set<std::pair<std::int64_t, std::string>> order_;
  std::list<due_message> waiting_;  // most actors have none, and an empty list has no memory
};

}  // namespace posthorn
