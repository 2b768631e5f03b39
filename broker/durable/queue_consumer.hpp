// A program's consumer of a queue: messages come to a function, which says what becomes of each.
//
// Ownership   who has the consumer, has the queue's messages until they are answered; when it goes, they go back.
// Threads     the function is called on the threads for the program's code, one message after the other. A message may be answered
//             later, and on any thread.
// Errors      a function that throws gives its message back, as a failed delivery.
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

// A message that the program holds. Without an answer, it goes back when this ends.
class held_message {
public:
  // By the consumer.
  held_message(std::shared_ptr<queue_port> queue, consumer_id by, delivery what);
  ~held_message();
  held_message(held_message&& other) noexcept;
  held_message& operator=(held_message&&) = delete;

  [[nodiscard]] const envelope& message() const noexcept { return *what_.message; }
  // How often a delivery of it has failed, and whether somebody may have had it before.
  [[nodiscard]] std::uint32_t attempts() const noexcept { return what_.attempts; }
  [[nodiscard]] bool redelivered() const noexcept { return what_.redelivered; }

  // It is done with. Any of these counts once; later ones do nothing.
  void acknowledge();
  // It goes to the queue's dead letters, or away.
  void reject();
  // It goes back to where it stood, as a failed delivery.
  void give_back();
  [[nodiscard]] bool is_answered() const noexcept { return queue_ == nullptr; }

private:
  void answer(outcome how);

  std::shared_ptr<queue_port> queue_;  // null: it was answered, or is another's by now
  consumer_id by_{};
  delivery what_;
};

class queue_consumer {
public:
  // `take(held_message&)` gets each message. If it returns without an answer and has not moved the message elsewhere, the
  // message is acknowledged. `credit`: so many may be unanswered at a time. `refused`: there is no such queue, or it refuses.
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
