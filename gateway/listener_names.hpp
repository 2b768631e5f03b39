// The names and usual ports of listeners, which are the same as RabbitMQ's.
#pragma once

#include "gateway/core/server.hpp"

#include <cstdint>
#include <string>

namespace posthorn::gateway {

struct usual_ports {
  std::uint16_t tcp = 0, websocket = 0;
};
inline constexpr usual_ports usual_mqtt_ports{1883, 15675}, usual_stomp_ports{61613, 15674};
inline constexpr std::uint16_t usual_web_amqp_port = 15678;

// Listeners and their settings have one name for both versions of AMQP.
[[nodiscard]] inline std::string listener_protocol(const std::string& protocol) {
  return protocol.starts_with("amqp") ? "amqp" : protocol;
}

// Returns the table of the settings that has such a listener. Workers and the holders of tokens connect only over WebSocket.
[[nodiscard]] inline std::string settings_section(const std::string& protocol, bool is_websocket) {
  return (is_websocket && protocol != "workers" && protocol != "tokens" ? "web_" : "") +
         listener_protocol(protocol);
}

// Returns "amqp", "mqtt/ssl", "http/web-stomp" and so on.
[[nodiscard]] inline std::string listener_name(const listener_report& listener) {
  const auto protocol = listener_protocol(listener.protocol);
  if (listener.is_websocket) return (listener.is_tls ? "https/web-" : "http/web-") + protocol;
  return listener.is_tls ? protocol + "/ssl" : protocol;
}

}  // namespace posthorn::gateway
