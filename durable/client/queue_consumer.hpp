// A queue consumer in a program. It passes each message to a callback, which acks, rejects or requeues it.
//
// Ownership   the consumer owns its unacked messages. They are requeued when it is destroyed.
// Threads     the callback runs on the threads for the program's code, one message at a time. A message may
//             be acked later, on any thread.
// Errors      if the callback throws, its message is requeued, which counts as a failed delivery.
#pragma once

#include "base/result.hpp"
#include "mailbox/queue/delivery.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

namespace posthorn {

enum class outcome : std::uint8_t;
struct node_context;
struct queue_port;

// A message delivered to the program. It is requeued if this object is destroyed before an ack or a reject.
class held_message {
public:
  // Called by the consumer.
  held_message(std::shared_ptr<queue_port> queue, consumer_id by, delivery what);
  ~held_message();
  held_message(held_message&& other) noexcept;
  held_message& operator=(held_message&&) = delete;

  [[nodiscard]] const envelope& message() const noexcept { return *what_.message; }
  // The number of failed deliveries, and whether the message may have been delivered before.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return what_.attempts; }
  [[nodiscard]] bool redelivered() const noexcept { return what_.redelivered; }

  // Acknowledges the message. Only the first call of `acknowledge`, `reject` or `give_back` has an effect.
  void acknowledge();
  // Rejects the message: it is dead-lettered if the queue is set up for that, and dropped otherwise.
  void reject();
  // Requeues the message at its original position. This counts as a failed delivery.
  void give_back();
  [[nodiscard]] bool is_answered() const noexcept { return queue_ == nullptr; }

private:
  void answer(outcome how);

  std::shared_ptr<queue_port> queue_;  // null after an ack, reject, requeue or move
  consumer_id by_{};
  delivery what_;
};

class queue_consumer {
public:
  // Calls `take(held_message&)` for each message. If it returns without acking, rejecting, requeuing or
  // moving the message, the message is acknowledged. Up to `credit` messages may be unacked. Returns
  // `refused` if the queue does not exist or rejects the consumer.
  static result<std::unique_ptr<queue_consumer>> start(node_context& node, std::string_view queue,
                                                       std::uint32_t credit,
                                                       std::function<void(held_message&)> take);
  ~queue_consumer();
  queue_consumer(const queue_consumer&) = delete;
  queue_consumer& operator=(const queue_consumer&) = delete;

private:
  struct actor_handle;
  queue_consumer();

  std::shared_ptr<queue_port> queue_;
  consumer_id id_{};
  std::unique_ptr<actor_handle> actor_;
};

}  // namespace posthorn
