// A promotion, restore or recovery can lose a request or its reply. A sweep then makes each actor check its waits
// (docs/operating/recovery.md).
//
//   the waiting actor   start --probe-->         ... on_answer
//   the receiver                 find --answer-->
//
// A probe takes the path of the request, and its answer that of the reply. So if the receiver does not have the request,
// and the actor still waits when the answer arrives, no reply is in transit. A reminder repeats the probe until it is answered.
// All these messages are commands, which no client can send and no handler sees.
//
// Threads   the actor's, within a turn.
// Errors    `turn_error` fails the turn.
#pragma once

#include "durable/turns/turn.hpp"

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

struct actor_erasure;

struct open_wait {
  std::string peer{};  // the other actor
  std::string correlation{};
  std::int64_t since = 0;  // the date of the request, or 0
};

// The values are stored.
enum class request_state : std::uint8_t {
  present,  // The receiver will reply.
  absent,   // The request can be sent again.
  ended,    // The receiver is a run that has the result.
  unknown,  // The request may have had its effect.
};

// The part of a check that depends on the kind.
class wait_checker {
public:
  static constexpr std::size_t page_size = 128;

  virtual ~wait_checker() = default;
  [[nodiscard]] virtual bool may_wait(std::span<const std::byte> /*state*/) const { return true; }
  // Checks a page of waits. Returns `after` for the next page, or an empty string. Unless the loss was torn, only
  // requests to queues can be lost.
  virtual std::string start(raw_turn& turn, bool is_torn, const std::string& after) const = 0;
  // Looks for another actor's request that is not in the mailbox.
  [[nodiscard]] virtual request_state find(raw_turn& /*turn*/, const open_wait& /*wait*/) const {
    return request_state::unknown;
  }
  // The wait may have ended since its probe.
  virtual void on_answer(raw_turn& turn, const open_wait& wait, request_state state) const = 0;
  // An operator forgets the actor with this turn. Only the turn's messages take effect. Returns true if it needs another turn.
  virtual bool on_forget(raw_turn& /*turn*/) const { return false; }
  // Sets the parent and the children of a run.
  virtual void find_family(raw_turn& /*turn*/, actor_erasure& /*into*/) const {}
};

namespace wait_checks {

// The body of the command `continue_check`.
struct message {
  // The values are stored.
  enum class step : std::uint8_t { start_queues, start_all, probe, answer, repeat };

  step what = step::start_queues;
  open_wait wait{};         // A start has its `after` as the correlation id.
  std::uint64_t round = 0;  // Only the first answer to the latest check of a wait counts.
  request_state state = request_state::unknown;
  unsigned repeat_count = 0;

  [[nodiscard]] static std::optional<message> in(const envelope& command);
};

// Sets a reminder that calls `wait_checker::start`.
void start_later(raw_turn& turn, bool is_torn, const std::string& after = {});
void probe(raw_turn& turn, const open_wait& wait);
// The actor has sent a new request for this wait, so the answer to an earlier probe must not count.
void cancel(raw_turn& turn, const open_wait& wait);

// Changes nothing in the actor. `checker` may be null.
void answer_probe(raw_turn& turn, const wait_checker* checker, const message& probe);
// Handles all messages but probes.
void take(raw_turn& turn, const wait_checker& checker, const message& next);

// Runs `release` in the turn that forgets an actor. It logs an exception, because damaged data or a missing kind must
// not make the actor impossible to forget.
void try_release(raw_turn& turn, const std::function<void()>& release);

}  // namespace wait_checks
}  // namespace posthorn
