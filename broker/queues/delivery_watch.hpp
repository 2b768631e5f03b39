// Lets a sender wait until an outbox has delivered its messages, so that a client that gets a confirm finds its
// message in the queue.
//
// The watch is carried as the claim of an `arrived`. The outbox keeps it until the receiver has the messages,
// or until waiting is pointless because the receiver is full or unreachable. It then wakes the sender.
//
// Threads   one at a time: the sender until it writes its batch, then the outbox.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>
#include <utility>

namespace posthorn {

// This is the deleter of the claim, which is how an outbox tells it from other claims.
struct delivery_watch {
  std::shared_ptr<void> capacity;  // The claim that the messages had before. It ends when they arrive.
  std::weak_ptr<queue_port> sender;

  void operator()(const void*) noexcept { capacity.reset(); }
};

// The result expires when the outbox has released the watch, or has dropped the messages.
[[nodiscard]] inline std::weak_ptr<void> watch_delivery(arrived& messages, queue_port& sender) {
  messages.claim = {&sender, delivery_watch{std::move(messages.claim), sender.weak_from_this()}};
  return messages.claim;
}

// Ends the claim of messages that have arrived in an outbox. Returns their watch, or null if they have none.
[[nodiscard]] inline std::shared_ptr<void> take_watch(arrived& messages) {
  auto claim = std::move(messages.claim);
  auto* const watch = std::get_deleter<delivery_watch>(claim);
  if (watch == nullptr) return nullptr;
  watch->capacity.reset();
  return claim;
}

// Returns the sender, which the caller has to wake with an empty `arrived`. Returns null if it has ended.
[[nodiscard]] inline std::shared_ptr<queue_port> release_watch(std::shared_ptr<void>& watch) {
  auto sender = std::get_deleter<delivery_watch>(watch)->sender.lock();
  watch.reset();
  return sender;
}

}  // namespace posthorn
