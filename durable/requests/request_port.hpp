// Lets code outside of the actors publish messages, and take their confirms and replies. Requests and replies may get
// lost: see durable/requests/call_table.hpp.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/requests/reply_mailbox.hpp"

#include <chrono>
#include <functional>
#include <mutex>
#include <span>
#include <string>

namespace posthorn {

// Returns the whole milliseconds of the clock by which the timers of actors end.
[[nodiscard]] inline std::int64_t timer_now(const node_context& node) {
  return std::chrono::floor<std::chrono::milliseconds>(node.system.clock().now().time_since_epoch()).count();
}

class request_port {
public:
  struct listener {
    std::function<void(const envelope_ptr&)> on_reply{};
    // These get what is sent to `handle`, on the thread that sends it, perhaps inside of `post`. An actor would cost each
    // confirm a thread switch, and use only one core.
    std::function<void(const settled&)> on_settled{};
    std::function<void(reply&)> on_response{};
  };

  // `nonce` is random, so that a reply to a call from before a restart does not reach this port. Its mailbox lasts until
  // `close_reply_mailbox`.
  request_port(node_context& node, std::uint64_t nonce, reply_thread where, listener to);
  request_port(const request_port&) = delete;
  request_port& operator=(const request_port&) = delete;
  ~request_port() = default;

  // Returns the `reply_to` for its requests.
  [[nodiscard]] const std::string& address() const noexcept { return address_; }
  [[nodiscard]] connection_id id() const noexcept { return id_; }
  // It is null after `stop`.
  [[nodiscard]] const connection_actor& handle() const noexcept { return handle_; }

  // Calls `note` with the number of the publish, before any mailbox has the message.
  template <class Note>
  void post(std::span<const std::shared_ptr<queue_port>> targets, const envelope_ptr& message,
            const Note& note) {
    const std::lock_guard in_order{mutex_};
    if (!handle_) return;
    note(++last_number_);
    for (const auto& to : targets) {
      publish_batch batch{handle_, id_, {}};
      batch.messages.push_back({message, publisher_id{id_.value << 16U | 1U}, last_number_});
      to->post(std::move(batch));
    }
  }
  // The routing key names the actor.
  void send(const envelope_ptr& message);
  // Waits for `on_settled` and `on_response`, which are not called again. One thread calls it before the node's actors end.
  void stop();

private:
  node_context& node_;
  const connection_id id_;
  const std::string address_;

  std::mutex mutex_;  // It guards the rest, and makes the numbers of publishes go up in each mailbox.
  connection_actor handle_;
  std::uint64_t last_number_ = 0;
};

}  // namespace posthorn
