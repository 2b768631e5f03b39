// The exceptions that end a turn, a step or the call of an activity.
#pragma once

#include "base/error_info.hpp"
#include "base/time_span.hpp"

#include <algorithm>
#include <stdexcept>

namespace posthorn {

// The turn cannot do what its handler has asked for.
class turn_error : public std::runtime_error, public carries_reason {
public:
  using std::runtime_error::runtime_error;
};

// The body is not what its type says. It is not tried again: the message goes to the dead letters.
class unreadable_message : public turn_error {
public:
  using turn_error::turn_error;
};

// The turn has a value that the node never accepts, such as a key that is too long. An actor rejects its message at once.
// A run keeps its message, because it could not go on without it.
class invalid_value : public turn_error {
public:
  using turn_error::turn_error;
};

// Thrown by a handler, a step or an activity for which a retry is useless: the message is dead-lettered at once.
class permanent_failure : public turn_error {
public:
  explicit permanent_failure(const std::string& text, const std::optional<error_info>& info = {})
      : turn_error{write_reason(text, info)} {}
};

// Fails one attempt, like any other exception. It may have a code, and name the delay before the next attempt.
class retryable_failure : public turn_error {
public:
  explicit retryable_failure(const std::string& text, const std::optional<error_info>& info = {})
      : turn_error{write_reason(text, info)} {}

  // The delay replaces the back-off. It is at least a millisecond, and at most a year.
  [[nodiscard]] retryable_failure after(time_span delay) const {
    auto out = *this;
    out.delay_ = limited(delay.value().count());
    return out;
  }
  // Returns that delay in milliseconds, or 0 if the exception names none.
  [[nodiscard]] static std::int64_t delay_of(const std::exception& thrown) noexcept {
    const auto* const own = dynamic_cast<const retryable_failure*>(&thrown);
    return own != nullptr ? own->delay_ : 0;
  }
  [[nodiscard]] static std::int64_t limited(std::int64_t delay) noexcept {
    return std::clamp<std::int64_t>(delay, 1, std::chrono::milliseconds{std::chrono::days{365}}.count());
  }

private:
  std::int64_t delay_ = 0;
};

// The turn needs something that the node is just creating. It runs again soon, and no attempt is used up.
class turn_postponed : public turn_error {
public:
  using turn_error::turn_error;
};

// The run of a workflow cannot go on with this code. The message waits, and the reason is listed as a problem.
class run_stopped : public turn_error {
public:
  using turn_error::turn_error;
};

}  // namespace posthorn
