// A message that the broker cannot deliver, and that nobody asked it to erase, becomes a kept letter: a dead letter in the
// queue `kept_queue` of its virtual host (docs/broker/queues.md, "Kept messages").
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/refusal.hpp"
#include "mailbox/queue/mailbox_rules.hpp"

#include <chrono>
#include <cstdint>
#include <string_view>

namespace posthorn {

inline constexpr std::string_view kept_queue = "amq.kept";

// The reason for keeping a message. Its name appears in the message's `x-death`.
enum class keep_reason : std::uint8_t {
  no_queue,        // The queue or actor that it names does not exist.
  refused,         // The node has refused it, and its protocol cannot tell the sender.
  delivery_limit,  // It has reached a delivery limit, and its queue has no dead-letter exchange.
  no_route,        // Its dead-letter exchange is missing, or leads to no queue that it may enter.
  queue_full,      // The queue for its dead letter is full.
  no_kind,         // The program lacks the kind of the actor that it is for.
  undeliverable,   // An outbox cannot reach its receiver any more.
  rejected,        // A consumer has rejected it in a protocol where that does not ask for erasure.
};
[[nodiscard]] std::string_view to_string(keep_reason reason) noexcept;

// Returns true for the reasons of messages that no queue has had. They may fill only `stray_size_max`.
[[nodiscard]] constexpr bool is_stray(keep_reason reason) noexcept {
  return reason == keep_reason::no_queue || reason == keep_reason::refused;
}

struct keeping {
  keep_reason reason = keep_reason::no_queue;
  // The queue or actor that had the message or that it was meant for. `send-back` moves it there. If this is empty,
  // `send-back` publishes it to its exchange again.
  std::string_view queue;
  std::string_view text{};     // The details in words, for the operator. It may be empty.
  std::uint16_t failures = 0;  // See `death::failures`.
};

// Makes the copy for `kept_queue`. It is persistent, has no expiration, and keeps its exchange and routing key. Its
// `x-death` has one more entry. `date` counts from 1970. This cannot fail: if the headers have no room for the entry,
// the properties stay as they are.
[[nodiscard]] envelope_ptr make_kept_letter(const envelope& message, const keeping& why,
                                            std::chrono::seconds date);

// Why nobody may publish or bind to `kept_queue`.
[[nodiscard]] refusal kept_queue_is_reserved();

// The rules of `kept_queue`, whatever its arguments and the policies say.
[[nodiscard]] mailbox_rules kept_queue_rules(std::uint64_t size_max);

}  // namespace posthorn
