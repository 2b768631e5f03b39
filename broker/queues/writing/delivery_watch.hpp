// Lets a sender wait until an outbox has delivered its messages, so that a client that gets a confirm finds its
// message in the queue.
//
// The watch is carried as the claim of an `arrived`. The outbox keeps it until the receiver has the messages,
// or until waiting is pointless because the receiver is full or unreachable. It then wakes the sender.
//
// Threads   one at a time: the sender until it writes its batch, then the outbox.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "broker/queues/writing/held_answers.hpp"

#include <functional>
#include <memory>
#include <utility>

namespace posthorn {

// This is the deleter of the claim, which is how an outbox tells it from other claims.
struct delivery_watch {
  std::shared_ptr<void> capacity;  // The claim that the messages had before. It ends when they arrive.
  std::weak_ptr<queue_port> sender;
  std::shared_ptr<held_answers> answers{};

  void operator()(const void*) noexcept {
    capacity.reset();
    answers.reset();
  }
};

// The result expires when the outbox has released the watch, or has dropped the messages.
[[nodiscard]] inline std::weak_ptr<void> watch_delivery(arrived& messages, queue_port& sender) {
  messages.claim = {&sender, delivery_watch{std::move(messages.claim), sender.weak_from_this()}};
  return messages.claim;
}

// Makes the direct replies of a turn wait for its messages to outboxes and forwarding ports.
inline void answer_after_delivery(const node_context& node, outgoing& sent) {
  if (sent.answers.empty()) return;
  std::shared_ptr<held_answers> answers;
  for (auto& one : sent.parcels) {
    if (!one.to->is_proxy() && !one.to->is_forwarding_port()) continue;
    if (!answers) answers = std::make_shared<held_answers>(node, sent);
    one.messages.claim = {one.to.get(), delivery_watch{std::move(one.messages.claim), {}, answers}};
  }
}

// Calls `then` on any thread, when a mailbox has counted the messages that were posted to it, or an outbox has
// delivered them. Unlike a watch, it outlasts a stall. It is also called if the port fails or ends, and must not throw.
inline void when_delivered(queue_port& port, std::function<void()> then) {
  port.post(arrived{{}, {}, {&port, [then = std::move(then)](const void*) { then(); }}});
}

// Ends the claim of messages that have arrived in an outbox. Returns their watch, or null if they have none.
[[nodiscard]] inline std::shared_ptr<void> take_watch(arrived& messages) {
  auto claim = std::move(messages.claim);
  auto* const watch = std::get_deleter<delivery_watch>(claim);
  if (watch == nullptr) return nullptr;
  watch->capacity.reset();
  if (watch->answers) watch->answers->set_committed();
  return claim;
}

// Returns the sender, which the caller has to wake with an empty `arrived`. Returns null if it has ended.
[[nodiscard]] inline std::shared_ptr<queue_port> release_watch(std::shared_ptr<void>& watch) {
  auto sender = std::get_deleter<delivery_watch>(watch)->sender.lock();
  watch.reset();
  return sender;
}

}  // namespace posthorn
