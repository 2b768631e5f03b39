// Accepts workers and the clients of the SDKs on a node in your own program, with the threads and the certificate
// of its AMQP server.
//
//   auto server = posthorn::listen_for_amqp(*node, {.protocols = {posthorn::worker_protocol()}});
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/worker/gateway.hpp"
#include "posthorn/protocols.hpp"

namespace posthorn {

// The options of the table [workers] in docs/reference/configuration.md.
using worker_protocol_settings = worker_gateway::settings;

// WebSocket ports for workers alone; 0 picks a free one. Without `port`, the AMQP ports accept workers at the path /ws.
struct worker_protocol_ports {
  std::string host = "127.0.0.1";           // "*": all addresses
  std::optional<std::uint16_t> port{};      // WebSocket
  std::optional<std::uint16_t> tls_port{};  // WebSocket over TLS, with the certificate of `amqp_settings`
};

// Returns an entry for the `protocols` of one server.
[[nodiscard]] inline gateway::protocol_entry worker_protocol(const worker_protocol_ports& ports = {},
                                                             const worker_protocol_settings& options = {}) {
  using enum gateway::listen_mode;
  return {.gateway = worker_gateway::make_gateway(options),
          .web_listen = {ports.port ? fixed : shared, ports.host, ports.port.value_or(0)},
          .web_tls_listen = {ports.tls_port ? fixed : none, ports.host, ports.tls_port.value_or(0)}};
}

}  // namespace posthorn
