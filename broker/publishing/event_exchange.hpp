// The events of actors are published as messages to `posthorn.events` in the virtual host "/". A subscriber has
// to declare the exchange and bind a queue to it; without the exchange, nothing is published.
//
//   routing key   the actor's path, with dots: "actors.order.7"; dots in names are written as %2E
//   body          JSON: {"path": "/actors/order/7", "kind": "failed", "reason": "…", "restarts": 3, "at": ms since 1970}
#pragma once

#include <string>
#include <string_view>

namespace posthorn {

struct node_context;
struct supervision_event;

inline constexpr std::string_view event_type = "ActorEvent";

[[nodiscard]] std::string event_key(std::string_view path);
// May be called on any thread, and does not block.
void publish_event(node_context& node, const supervision_event& event);

}  // namespace posthorn
