// One message on its way through the phases of a turn: see actor_handler.hpp.
#pragma once

#include "broker/interfaces/requests.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::handling {

using answer = message_handler::answer;
using verdict = message_handler::verdict;

inline answer failed(std::string why) { return {verdict::failed, std::move(why)}; }
inline answer rejected(std::string why) { return {verdict::rejected, std::move(why)}; }
inline answer postponed(std::string why) {
  return {.what = verdict::failed, .why = std::move(why), .is_postponed = true};
}
inline answer without_effect(verdict what = verdict::done) {
  return {.what = what, .why = {}, .changed = false};
}
inline answer waiting_for(turn_wait what) {
  return without_effect(what == turn_wait::parked ? verdict::parked : verdict::pending);
}

struct request : requests::call {
  request(const delivery& taken, outgoing& to, const occasion& at)
      : call{call::of(taken.message->properties())}, message{taken}, sent{to}, when{at} {}
  request(call&& parsed, const delivery& taken, outgoing& to, const occasion& at)
      : call{std::move(parsed)}, message{taken}, sent{to}, when{at} {}

  const delivery& message;
  outgoing& sent;
  const occasion& when;
  std::string_view record_key{};                // is set when it is admitted
  envelope_ptr reply{};                         // the first that its turn gave
  const actor_kind::handler* handle = nullptr;  // If set, it runs in place of the kind's handler.
  std::chrono::nanoseconds prepared_for{0};     // counts as part of the turn
  bool is_dropped = false;                      // It has missed its deadline.
  bool has_invalid_value = false;               // Its turn was rejected for an `invalid_value`.
};

}  // namespace posthorn::handling
