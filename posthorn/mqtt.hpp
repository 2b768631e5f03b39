// Serves MQTT from a node in your own program, with the threads and the certificate of its AMQP server.
//
//   auto server = posthorn::listen_for_amqp(
//       *node, {.protocols = {posthorn::mqtt_protocol({.host = "*", .port = 1883})}});
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/mqtt/gateway.hpp"
#include "gateway/mqtt/settings.hpp"
#include "posthorn/protocols.hpp"

namespace posthorn {

// The options of the table [mqtt] in docs/reference/configuration.md.
using mqtt_settings = mqtt::settings;

// Returns an entry for the `protocols` of one server.
[[nodiscard]] inline gateway::protocol_entry mqtt_protocol(const protocol_ports& ports = {},
                                                           const mqtt_settings& options = {}) {
  return detail::protocol_at(mqtt::make_gateway(options), ports, gateway::usual_mqtt_ports);
}

}  // namespace posthorn
