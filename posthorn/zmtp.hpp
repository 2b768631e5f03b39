// Serves ZeroMQ sockets from a node in your own program, with the threads of its AMQP server.
//
//   auto server = posthorn::listen_for_amqp(
//       *node, {.protocols = {posthorn::zmtp_protocol({{.port = 5555, .serves = {.queue = "jobs"}}})}});
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/zmtp/gateway.hpp"
#include "gateway/zmtp/settings.hpp"
#include "posthorn/protocols.hpp"

#include <vector>

namespace posthorn {

// The options of the table [zmtp] in docs/reference/configuration.md.
using zmtp_settings = zmtp::settings;

// One listener. The server's `listeners()` has them in the given order, under the name "zmtp".
struct zmtp_endpoint {
  std::string host = "127.0.0.1";  // "*": all addresses
  std::uint16_t port = 0;          // 0 picks a free one
  zmtp::endpoint serves{};         // the virtual host, exchange, queue and mechanism
};

// Returns an entry for the `protocols` of one server. `endpoints` replaces those of `options`.
[[nodiscard]] inline gateway::protocol_entry zmtp_protocol(const std::vector<zmtp_endpoint>& endpoints,
                                                           zmtp_settings options = {}) {
  gateway::protocol_entry entry;
  options.endpoints.clear();
  for (const auto& one : endpoints) {
    entry.endpoints.push_back({gateway::listen_mode::fixed, one.host, one.port});
    options.endpoints.push_back(one.serves);
  }
  entry.gateway = zmtp::make_gateway(std::move(options));
  return entry;
}

}  // namespace posthorn
