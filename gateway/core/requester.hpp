// A short-lived actor that sends requests to queues and virtual hosts for a caller without a connection. It
// receives their replies as a connection does, and then ends. Its unacked messages are requeued when it ends.
//
// Threads   created on any thread; the callbacks run in its actor, one at a time.
#pragma once

#include "broker/messages.hpp"

#include <functional>

namespace posthorn {

struct node_context;

// Each callback returns true if it expects nothing more. If a callback is unset, no reply of that kind is
// awaited.
struct requester_callbacks {
  std::function<bool(reply&)> on_reply{};
  std::function<bool(const settled&)> on_settled{};
  std::function<void(deliver&)> on_deliver{};
};

// The actor is hidden: a node that stops does not wait for it.
[[nodiscard]] connection_actor make_requester(node_context& node, requester_callbacks ears);

}  // namespace posthorn
