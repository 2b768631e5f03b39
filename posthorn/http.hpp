// The HTTP listener of a node in your own program. It serves health checks, metrics and the management API,
// which `posthorn status`, `posthorn list queues` and `posthorn actors` use. It also serves the calls of
// applications below /actors (docs/services/applications.md).
//
//   auto door = posthorn::listen_for_http(*node, {.host = "127.0.0.1", .port = 15672});
//
// Ownership   destroy the listener before its node, and before the AMQP listener whose connections it counts.
// Errors      `refused` or `unreachable` when the address cannot be used; the text says why.
#pragma once

#include "posthorn/standard.hpp"

#include "management/local/http_door.hpp"
#include "posthorn/node.hpp"

#include <memory>

namespace posthorn {

// `amqp` may be null: then there are no connections to count.
[[nodiscard]] inline result<std::unique_ptr<http_door>> listen_for_http(
    node& n, const http_door_settings& settings, const amqp091::server* amqp = nullptr) {
  return http_door::listen(n.broker(), settings, amqp, n.inner_door());
}

}  // namespace posthorn
