// A message that a queue gives up goes to the queue's dead-letter exchange, and carries its history in its headers.
// A mark such as [amqp 5] points to docs/reference/amqp.md.
//
//   x-death                              array of tables, newest first, one for each queue and reason [amqp 61]:
//     original-expiration  S             only if the message had an expiration when this happened first
//     count                l             how often
//     reason, queue        S
//     time                 T             seconds since 1970, when it happened first
//     exchange             S             to which the message had been published when it happened first,
//     routing-keys         A of S        and with which keys: those of CC count, those of BCC do not
//   x-first-death-{reason,queue,exchange}   S, never change [amqp 62]
//   x-last-death-{reason,queue,exchange}    S
//   x-last-death-text                       S, in the words of who gave it up last; only of durable actors
//
// Everything here is a function of its arguments.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

// Messages that an operator parks become dead letters in this queue of their virtual host.
inline constexpr std::string_view parking_queue = "parked";

// The reasons for which a queue gives a message up [amqp 63].
enum class death_reason : std::uint8_t { rejected, expired, maxlen, delivery_limit };

// The reason as it stands in the headers.
[[nodiscard]] std::string_view to_string(death_reason reason) noexcept;

struct death {
  std::string_view queue;  // which gives the message up
  death_reason reason = death_reason::rejected;
  std::chrono::seconds time{};                  // since 1970
  std::string_view exchange;                    // the dead-letter exchange of the queue
  std::optional<std::string_view> routing_key;  // the dead-letter routing key of the queue, if it has one
  // Whether the message was made by make_dead_letter. If it was not, an x-death in it comes from a client, who may
  // have republished the headers of a dead letter: that is no history of this message, and is replaced [amqp 62].
  bool dead_lettered_before = false;
  // How many deliveries of it have failed, here and in the queues before: wherever it goes, it is delivered as one that
  // somebody had if there was any, and a quorum queue goes on counting [amqp 48] [amqp 49].
  std::uint16_t failures = 0;
  std::string_view text{};  // why, in words; empty: nobody says
  // If not empty, this replaces `reason`, and the copy is persistent: see mailbox/queue/kept_letter.hpp.
  std::string_view kept_for{};
};

// Makes the message that is published to the dead-letter exchange. Body, properties and headers that are not named here
// stay byte for byte as they are.
//
//   - The expiration is removed, so that the message does not expire again where it goes [amqp 63].
//   - Without a dead-letter routing key, the message keeps all of its keys: routing key, CC and BCC. With one, it has
//     only that; CC stays to be read, but names no keys any more [amqp 64]. BCC is expected to be still in the headers:
//     whoever delivers a message removes it [amqp 31].
//   - Headers that cannot be read are replaced, and so is a history that is not one.
//
// Errors: `refused` when exchange and key do not fit into an envelope, or the headers have outgrown it; `corrupted`
// when the properties are not what their flags announce. Nothing can be dead-lettered then.
[[nodiscard]] result<envelope_ptr> make_dead_letter(const envelope& message, const death& event);

// A dead letter with this header was a step of a workflow, and its run was told of the failure. The value is the
// name of that run. Such a letter needs no attention, and is not sent back. The late reply to an ask has the
// name of the asking actor, which has handled the timeout.
inline constexpr std::string_view handled_header = "x-handled-by";
[[nodiscard]] bool is_handled(const envelope& dead_letter);

// Returns true if the message is such a reply to this actor.
[[nodiscard]] bool is_late_reply_to(const envelope& dead_letter, std::string_view actor);
// Timeouts are normal, so these letters expire.
inline constexpr std::chrono::milliseconds late_reply_retention = std::chrono::hours{24};
// Returns the letter itself if its properties are unreadable, or would become too large.
[[nodiscard]] envelope_ptr with_expiration(const envelope_ptr& dead_letter, std::chrono::milliseconds ttl);

// The queue that gave this message up last; none: it is no dead letter.
[[nodiscard]] std::optional<std::string> last_queue_of(const envelope& dead_letter);
// The message as it goes back there. Its history stays, and its failures count anew.
[[nodiscard]] envelope_ptr make_returned_letter(const envelope& dead_letter, std::string_view queue);

// Whether a dead letter that died of `reason` last must not go to `queue`, because it has been there, and has come
// back without anybody rejecting it on the way: it would go round for ever [amqp 65]. `dead_letter` was made by
// make_dead_letter. To be asked for each queue to which its exchange routes it.
[[nodiscard]] bool would_cycle(const envelope& dead_letter, std::string_view queue, death_reason reason);

}  // namespace posthorn
