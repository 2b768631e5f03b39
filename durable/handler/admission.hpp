// The first phase of a turn decides what a message needs. It changes nothing.
//
// Duplicates, repeated idempotency keys, outdated reminders, and late or unwanted replies need no turn.
//
// Invariant   An admission depends only on the message, the kind, the actor's state, its records and its reminders, and
//             for the timeout of an ask on older messages. So it holds until the actor takes another message or an
//             order, answers a dead letter, erases a record, or gets a new release.
// Threads     the actor's.
#pragma once

#include "durable/handler/actor_instance.hpp"

namespace posthorn::handling {

struct admission {
  enum class need : std::uint8_t {
    turn,
    nothing,
    duplicate,          // Its sender's number is recorded.
    late_reply,         // Its ask has ended.
    unwanted_reply,     // The kind does not handle it.
    outdated_reminder,  // A turn has replaced or cancelled it.
    recorded_reply,     // Its key is `known`.
    poll_status,        // It asks for a key that is not recorded.
    deferred_reply,     // It is the reply to the request with `deferred_key`.
    other_run,          // It is for a run that was forgotten or replaced.
    refusal,            // `how` and `why` are the answer.
  };
  need what = need::turn;
  verdict how = verdict::rejected;
  bool records_reply = false;  // If it is done, its reply is recorded.
  std::string why{};
  const actor_kind::handler* handle = nullptr;  // of a turn; null if a worker gets it as an answer
  std::optional<std::string> other_key{};       // replaces the key of the request
  std::optional<sender_number> number{};        // is recorded if it is done
  std::optional<recorded_reply> known{};        // A turn replaces it.
  std::string_view deferred_key{};

  [[nodiscard]] std::string_view key_of(const requests::call& asked) const {
    return other_key ? *other_key : asked.key;
  }
};

// The message must not be an order.
[[nodiscard]] admission admit(const actor_instance& actor, const request& asked);

// Returns true for a reply to one of the actor's asks, open or not, if the kind can handle it.
[[nodiscard]] bool is_reply_to_ask(const actor_instance& actor, const envelope& message);

}  // namespace posthorn::handling
