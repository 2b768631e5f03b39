// Lets the node itself send requests to actors, and take their replies. Requests and replies may get lost.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"
#include "broker/queues/queue_port.hpp"

#include <functional>
#include <mutex>
#include <string>

namespace posthorn {

class request_port {
public:
  // `take` runs in the actor of the port's mailbox, which lasts as long as the node.
  request_port(node_context& node, const std::function<void(const envelope_ptr&)>& take);
  request_port(const request_port&) = delete;
  request_port& operator=(const request_port&) = delete;
  ~request_port() = default;

  // Returns the `reply_to` for its requests.
  [[nodiscard]] const std::string& address() const noexcept { return address_; }
  // The routing key names the actor.
  void send(const envelope_ptr& message);
  // Call it before the node's actors end.
  void stop();

private:
  node_context& node_;
  const connection_id id_;
  const std::string address_;

  std::mutex mutex_;  // It guards the rest, and makes the numbers of publishes arrive in order.
  connection_actor confirms_;
  std::uint64_t last_number_ = 0;
};

}  // namespace posthorn
