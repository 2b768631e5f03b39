// A call to a partition or a group coordinator that runs on this node. It never crosses to another node.
//
// A port that is closed, stopped or rebuilt drops its calls, so the destructor of a call answers if nothing else has.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

class mailbox_call {
public:
  mailbox_call() = default;
  virtual ~mailbox_call() = default;
  mailbox_call(const mailbox_call&) = delete;
  mailbox_call& operator=(const mailbox_call&) = delete;
};

// Returns the port of the stream's actor, or null if that does not run on this node.
[[nodiscard]] inline std::shared_ptr<queue_port> leading_port(const queue_definition& stream) {
  if (!stream.port) return nullptr;
  auto& port = port_of(stream);
  return port.is_proxy() ? port.led.load() : port.shared_from_this();
}

}  // namespace posthorn
