// The ways into the queue of kept messages of a virtual host (mailbox/queue/kept_letter.hpp). The first letter declares
// it. A cluster has none until all members are upgraded, because an older one would treat it as any queue.
//
// Threads   any.
#pragma once

#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/kept_letter.hpp"

#include <chrono>
#include <cstdint>
#include <memory>

namespace posthorn {

// Unless a letter is `kept`, its message has to wait where it is.
enum class keep_outcome : std::uint8_t {
  kept,
  not_yet,  // The queue is being declared: try again after `kept_queue_making_time`.
  no_room,  // The queue is full, or the cluster is not upgraded yet: try again after `limits.dead_letter_retry`.
};
inline constexpr std::chrono::milliseconds kept_queue_making_time{50};

// Adds the kept letter of `message` to `next`, which `from` writes together with the erasure of the message. If the
// queue is in another journal, the letter waits for room in an outbox. `now` is the node's time.
[[nodiscard]] keep_outcome keep(node_context& node, vhost_port& vhost, const journal& from, outgoing& next,
                                const envelope& message, const keeping& why, std::int64_t now);

// Returns true if a message that reaches no queue is kept. It is persistent, and names a queue that could be declared.
// The addresses of replies end with their clients, and an exchange may lack subscribers.
[[nodiscard]] bool is_kept_without_queue(const envelope& message) noexcept;
// Makes the kept letter of a client's message that no queue has had. Publish it to `vhost_port::keeper`.
[[nodiscard]] envelope_ptr make_stray_letter(const node_context& node, const envelope_ptr& message,
                                             keep_reason reason);

// Returns the queue, or null if it is not declared.
[[nodiscard]] queue_ptr find_kept_queue(const vhost_port& vhost);
// The same, but it has a missing queue declared if the cluster allows that. Nobody hears when that is done.
[[nodiscard]] queue_ptr want_kept_queue(node_context& node, vhost_port& vhost);

[[nodiscard]] declare_queue kept_queue_declaration();

}  // namespace posthorn
