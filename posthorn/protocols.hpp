// The ports of the protocols that a server speaks beside AMQP: posthorn/mqtt.hpp and posthorn/stomp.hpp.
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/listener_names.hpp"
#include "posthorn/amqp.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

// The ports of one protocol; 0 picks a free one. Without `port` or `web_port`, the AMQP port serves that transport to
// localhost, as with the setting `listen = "auto"`.
struct protocol_ports {
  std::string host = "127.0.0.1";               // "*": all addresses
  std::optional<std::uint16_t> port{};          // TCP
  std::optional<std::uint16_t> tls_port{};      // TLS, with the certificate of `amqp_settings`
  std::optional<std::uint16_t> web_port{};      // WebSocket, at the path /ws
  std::optional<std::uint16_t> web_tls_port{};  // WebSocket over TLS
};

// Returns the port of a listener, or 0 if it is not open. `listener` is a name of the management API, such as "mqtt",
// "mqtt/ssl", "http/web-stomp" or "https/web-stomp".
[[nodiscard]] inline std::uint16_t listener_port(const amqp_door& server, std::string_view listener) {
  for (const auto& one : server.listeners()) {
    if (gateway::listener_name(one) == listener) return one.port;
  }
  return 0;
}

namespace detail {

inline gateway::protocol_entry protocol_at(std::shared_ptr<gateway::protocol_gateway> protocol,
                                           const protocol_ports& ports, gateway::usual_ports usual) {
  using enum gateway::listen_mode;
  const auto address = [&ports](std::optional<std::uint16_t> port, const gateway::listen_address& otherwise) {
    return port ? gateway::listen_address{fixed, ports.host, *port} : otherwise;
  };
  return {.gateway = std::move(protocol),
          .listen = address(ports.port, {.mode = automatic, .port = usual.tcp}),
          .tls_listen = address(ports.tls_port, {}),
          .web_listen = address(ports.web_port, {.mode = automatic, .port = usual.websocket}),
          .web_tls_listen = address(ports.web_tls_port, {})};
}

}  // namespace detail
}  // namespace posthorn
