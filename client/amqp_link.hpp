// An actor_link over AMQP 0-9-1. It is a light_link that reconnects, but never sends a message twice.
//
// Owns      the light_link, and the watchers.
// Limits    up to `link_waiting_max` messages may wait for the socket; further ones fail with `overloaded`.
#pragma once

#include "client/actor_link.hpp"
#include "client/amqp_client.hpp"

#include <memory>

namespace posthorn {

inline constexpr std::size_t link_waiting_max = 10'000;

// Connects before it returns. The error says why it could not.
[[nodiscard]] result<std::unique_ptr<actor_link>> connect_by_amqp(const amqp_address& to);

}  // namespace posthorn
