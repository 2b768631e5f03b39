// Whoever binds a queue to this exchange of the virtual host "/" gets the events of actors as messages. Nobody makes the exchange
// but who wants to listen, and without it nothing is published.
//
//   routing key   the actor's path, with dots: "actors.order.7"; dots in names stand as %2E
//   body          JSON: {"path": "/actors/order/7", "kind": "failed", "reason": "…", "restarts": 3, "at": ms since 1970}
#pragma once

#include <string>
#include <string_view>

namespace posthorn {

struct node_context;
struct supervision_event;

inline constexpr std::string_view event_exchange = "posthorn.events", event_type = "ActorEvent";

[[nodiscard]] std::string event_key(std::string_view path);
// Any thread; does not wait.
void publish_event(node_context& node, const supervision_event& event);

}  // namespace posthorn
