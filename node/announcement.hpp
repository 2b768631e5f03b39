// Announces the listeners of a node that is ready: in the log, on the terminal, and to the management API.
#pragma once

#include "gateway/amqp091/server.hpp"
#include "management/views/broker_view.hpp"
#include "net/http/server.hpp"
#include "node/config/log.hpp"

namespace posthorn {

struct open_doors {
  const amqp091::server& amqp;
  const http::server& management;
  const http::server* metrics = nullptr;  // null if metrics have no separate port
  std::string cluster{};  // the address at which other nodes reach this one; empty on a standalone node
};

[[nodiscard]] std::vector<http::listener_summary> listeners_of(const settings& chosen,
                                                               const open_doors& doors);
void announce_ready(const settings& chosen, const open_doors& doors, node_log& log);

// Returns the URL at which a worker on this machine reaches the node.
[[nodiscard]] result<std::string> worker_url_of(const settings& chosen, const gateway::server& server);

}  // namespace posthorn
