// Serves Kafka clients from a node in your own program, with the threads and the certificate of its AMQP server.
//
//   auto server = posthorn::listen_for_amqp(
//       *node, {.protocols = {posthorn::kafka_protocol({.host = "*", .port = 9092})}});
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/kafka/gateway.hpp"
#include "gateway/kafka/settings.hpp"
#include "posthorn/protocols.hpp"

namespace posthorn {

// The options of the table [kafka] in docs/reference/configuration.md.
using kafka_settings = kafka::settings;

// The ports for Kafka clients; 0 picks a free one. The AMQP port never serves them.
struct kafka_ports {
  std::string host = "127.0.0.1";           // "*": all addresses
  std::optional<std::uint16_t> port{};      // TCP; the listener "kafka"
  std::optional<std::uint16_t> tls_port{};  // TLS, with the certificate of `amqp_settings`; "kafka/ssl"
};

// Returns an entry for the `protocols` of the node's first server.
[[nodiscard]] inline gateway::protocol_entry kafka_protocol(const kafka_ports& ports,
                                                            const kafka_settings& options = {}) {
  gateway::protocol_entry entry{kafka::make_gateway(options)};
  if (ports.port) entry.listen = {gateway::listen_mode::fixed, ports.host, *ports.port};
  if (ports.tls_port) entry.tls_listen = {gateway::listen_mode::fixed, ports.host, *ports.tls_port};
  return entry;
}

}  // namespace posthorn
