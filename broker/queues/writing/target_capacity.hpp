// Tells an actor that writes messages for other mailboxes whether they have capacity. It reads the stats in
// their ports, and sends no message to an actor.
//
// Within one journal the answer is exact for all senders that call `outgoing::claim_capacity`. Across
// journals the sender knows only its outbox, and what the receiver last replied to it.
//
// Threads   any.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <cstdint>
#include <memory>

namespace posthorn {

// An outbox takes no more from senders that can wait or reject when it has reached one of these limits.
inline constexpr std::uint64_t outbox_count_max = 10'000, outbox_size_max = std::uint64_t{64} << 20;

// Returns true for a queue that has a length or size limit and rejects messages beyond it.
[[nodiscard]] bool rejects_overflow(const queue_port& queue);

// Returns the port of the queue's own actor if `from` writes into it directly, or null if `to` is a durable
// actor or its messages go through an outbox.
[[nodiscard]] std::shared_ptr<queue_port> port_within(const journal& from, queue_port& to);

// Returns null if no outbox lies between them, or if it does not exist yet.
[[nodiscard]] std::shared_ptr<queue_port> outbox_between_ports(const journal& from, queue_port& to);

// Like `queue_port::is_full`, but also counts the messages that are on their way to the queue.
[[nodiscard]] bool is_full_with_coming(const queue_port& queue);

// Returns true if one more message with a body of `size` bytes keeps the queue within its limits. An empty
// queue takes a message that alone exceeds its size limit, because that message would wait for ever.
[[nodiscard]] bool has_capacity_for(const queue_port& queue, std::uint64_t size);

enum class capacity : std::uint8_t {
  free,
  outbox_busy,     // The outbox is at its limit, but its messages flow.
  outbox_stalled,  // The outbox is at its limit, and the receiver has not kept up for some seconds.
  full,            // The receiver is known to be at its limit.
};

// Looks only at the limits of the outbox between `from` and `to`, so it never returns `full`.
[[nodiscard]] capacity capacity_of_outbox(const journal& from, queue_port& to, std::int64_t now);
[[nodiscard]] capacity capacity_of(const journal& from, queue_port& to, std::int64_t now);

}  // namespace posthorn
