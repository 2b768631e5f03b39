// Sets the options of AMQP 1.0, and serves it over WebSocket. The AMQP ports serve it without this.
//
//   auto server = posthorn::listen_for_amqp(
//       *node, {.protocols = {posthorn::amqp10_protocol({.host = "*", .web_port = 15678})}});
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/amqp10/gateway.hpp"
#include "gateway/amqp10/settings.hpp"
#include "posthorn/protocols.hpp"

namespace posthorn {

// The options of the table [amqp] in docs/reference/configuration.md that apply to AMQP 1.0.
using amqp10_settings = amqp10::settings;

// The ports for WebSocket clients, at the path /ws; 0 picks a free one. Without `web_port`, only localhost is served.
struct amqp10_ports {
  std::string host = "127.0.0.1";               // "*": all addresses
  std::optional<std::uint16_t> web_port{};      // the listener "http/web-amqp"
  std::optional<std::uint16_t> web_tls_port{};  // with the certificate of `amqp_settings`; "https/web-amqp"
};

// Returns an entry for the `protocols` of one server.
[[nodiscard]] inline gateway::protocol_entry amqp10_protocol(const amqp10_ports& ports = {},
                                                             const amqp10_settings& options = {}) {
  auto entry = detail::protocol_at(
      amqp10::make_gateway(options),
      {.host = ports.host, .web_port = ports.web_port, .web_tls_port = ports.web_tls_port},
      {.websocket = gateway::usual_web_amqp_port});
  entry.listen = {gateway::listen_mode::shared};
  return entry;
}

}  // namespace posthorn
