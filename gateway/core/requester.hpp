// Speaks to queues and virtual hosts for somebody who has no connection: hears what they answer, as a connection does, and ends.
// Messages that it holds go back to their queue when it ends.
//
// Threads   made on any; what hears the answers is called in its actor, never twice at the same time.
#pragma once

#include "broker/messages.hpp"

#include <functional>

namespace posthorn {

struct node_context;

// Each says whether that was all; without one, nothing of that kind is awaited.
struct requester_callbacks {
  std::function<bool(reply&)> on_reply{};
  std::function<bool(const settled&)> on_settled{};
};

// Hidden: a node that stops does not wait for it.
[[nodiscard]] connection_actor make_requester(node_context& node, requester_callbacks ears);

}  // namespace posthorn
