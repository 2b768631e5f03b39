// The exchanges of the virtual host "/" to which the node publishes its own events. An event may name any virtual
// host, user, queue or actor, so only a user with the tag `monitoring` may route events anywhere.
#pragma once

#include <string_view>

namespace posthorn {

inline constexpr std::string_view broker_event_exchange = "amq.rabbitmq.event",
                                  actor_event_exchange = "posthorn.events";

[[nodiscard]] constexpr bool is_event_exchange(std::string_view vhost, std::string_view name) noexcept {
  return vhost == "/" && (name == broker_event_exchange || name == actor_event_exchange);
}

}  // namespace posthorn
