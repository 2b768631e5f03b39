// Serves STOMP from a node in your own program, with the threads and the certificate of its AMQP server.
//
//   auto server = posthorn::listen_for_amqp(
//       *node, {.protocols = {posthorn::stomp_protocol({.host = "*", .web_port = 15674})}});
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/stomp/gateway.hpp"
#include "gateway/stomp/settings.hpp"
#include "posthorn/protocols.hpp"

namespace posthorn {

// The options of the table [stomp] in docs/reference/configuration.md.
using stomp_settings = stomp::settings;

// Returns an entry for the `protocols` of one server.
[[nodiscard]] inline gateway::protocol_entry stomp_protocol(const protocol_ports& ports = {},
                                                            const stomp_settings& options = {}) {
  return detail::protocol_at(stomp::make_gateway(options), ports, gateway::usual_stomp_ports);
}

}  // namespace posthorn
