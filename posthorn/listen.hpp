// The listeners of a node in your own program. A program that calls `run` already has those of posthornd.
//
//   auto amqp = posthorn::listen_for_amqp(*node, {.host = "127.0.0.1", .port = 5672, .protocols = {
//       posthorn::mqtt_protocol({.port = 1883}),
//       posthorn::zmtp_protocol({{.port = 5555, .serves = {.queue = "jobs"}}}),
//       posthorn::worker_protocol()}});
//   auto http = posthorn::listen_for_http(*node, {.host = "127.0.0.1", .port = 15672}, amqp->get());
//
// The further protocols use the threads and the certificate of their AMQP server.
//
// Ownership   destroy a listener before its node, and the HTTP listener before the AMQP server whose connections it counts.
// Threads     stop and destroy a listener on one thread. Any thread may call its other functions.
// Errors      `refused` or `unreachable` if an address cannot be used; the text says why.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "gateway/amqp091/settings.hpp"
#include "gateway/amqp10/settings.hpp"
#include "gateway/core/listeners.hpp"
#include "gateway/kafka/settings.hpp"
#include "gateway/mqtt/settings.hpp"
#include "gateway/stomp/settings.hpp"
#include "gateway/worker/settings.hpp"
#include "gateway/zmtp/settings.hpp"
#include "management/local/http_door.hpp"
#include "posthorn/node.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Where an AMQP server listens, what it allows, and which further `protocols` it serves.
using amqp_settings = amqp091::listen_settings;
// The options of the table [amqp] in docs/reference/configuration.md that apply to AMQP 1.0.
using amqp10_settings = amqp10::settings;
// The options of the table [mqtt] in docs/reference/configuration.md.
using mqtt_settings = mqtt::settings;
// The options of the table [stomp] in docs/reference/configuration.md.
using stomp_settings = stomp::settings;
// The options of the table [kafka] in docs/reference/configuration.md.
using kafka_settings = kafka::settings;
// The options of the table [zmtp] in docs/reference/configuration.md.
using zmtp_settings = zmtp::settings;
// The options of the table [workers] in docs/reference/configuration.md.
using worker_protocol_settings = worker_gateway::settings;

class amqp_door;

// Starts a server for AMQP 0-9-1 and 1.0. Its clients use the node's queues, exchanges and durable actors. It accepts
// them as soon as this function returns.
[[nodiscard]] result<std::unique_ptr<amqp_door>> listen_for_amqp(node& n, const amqp_settings& settings);

// Starts an HTTP server for health checks, metrics, the dashboard and the management API, which the command line uses.
// It also serves the calls of applications below /actors (docs/services/applications.md). If `amqp` is null, it
// reports no connections.
[[nodiscard]] result<std::unique_ptr<http_door>> listen_for_http(node& n, const http_door_settings& settings,
                                                                 const amqp_door* amqp = nullptr);

// A running AMQP server, with the listeners of its further protocols.
class amqp_door {
public:
  // Stops the server, unless `stop` has done so.
  ~amqp_door();
  amqp_door(const amqp_door&) = delete;
  amqp_door& operator=(const amqp_door&) = delete;

  // The AMQP port.
  [[nodiscard]] std::uint16_t port() const noexcept;
  // The AMQP port that requires TLS; 0 if there is none.
  [[nodiscard]] std::uint16_t tls_port() const noexcept;
  // All open listeners, the AMQP ports first.
  [[nodiscard]] const std::vector<gateway::listener_report>& listeners() const noexcept;
  // The number of open connections and channels.
  [[nodiscard]] gateway::server_counts counts() const noexcept;
  // A description of the certificate in use, and the days until it expires; nullopt if there is none.
  [[nodiscard]] std::optional<std::pair<std::string, int>> certificate() const;
  // Reads a certificate for new connections. If it returns `refused`, the server keeps the one in use.
  result<void> reload_tls(const net::tls_settings& settings);
  // Closes the listeners, asks all clients to disconnect, and waits up to `timeout` for that.
  void stop(std::chrono::milliseconds timeout);

private:
  friend result<std::unique_ptr<amqp_door>> listen_for_amqp(node&, const amqp_settings&);
  friend result<std::unique_ptr<http_door>> listen_for_http(node&, const http_door_settings&,
                                                            const amqp_door*);
  explicit amqp_door(std::unique_ptr<amqp091::server> server);

  std::unique_ptr<amqp091::server> server_;
};

// Returns the port of a listener, or 0 if it is not open. `listener` is a name of the management API, such as "mqtt",
// "mqtt/ssl", "http/web-stomp" or "https/web-stomp".
[[nodiscard]] std::uint16_t listener_port(const amqp_door& server, std::string_view listener);

// The ports of MQTT or STOMP; 0 picks a free one. Without `port` or `web_port`, the AMQP port serves that transport to
// localhost, as with the setting `listen = "auto"`.
struct protocol_ports {
  std::string host = "127.0.0.1";               // "*": all addresses
  std::optional<std::uint16_t> port{};          // TCP
  std::optional<std::uint16_t> tls_port{};      // TLS, with the certificate of `amqp_settings`
  std::optional<std::uint16_t> web_port{};      // WebSocket, at the path /ws
  std::optional<std::uint16_t> web_tls_port{};  // WebSocket over TLS
};

// Returns the entry of `amqp_settings::protocols` that serves MQTT.
[[nodiscard]] gateway::protocol_entry mqtt_protocol(const protocol_ports& ports = {},
                                                    const mqtt_settings& options = {});
// Returns the entry that serves STOMP.
[[nodiscard]] gateway::protocol_entry stomp_protocol(const protocol_ports& ports = {},
                                                     const stomp_settings& options = {});

// The ports for AMQP 1.0 over WebSocket, at the path /ws; 0 picks a free one. Without `web_port`, only localhost is served.
struct amqp10_ports {
  std::string host = "127.0.0.1";               // "*": all addresses
  std::optional<std::uint16_t> web_port{};      // the listener "http/web-amqp"
  std::optional<std::uint16_t> web_tls_port{};  // with the certificate of `amqp_settings`; "https/web-amqp"
};

// Returns the entry that sets the options of AMQP 1.0, and serves it over WebSocket. The AMQP ports serve it without one.
[[nodiscard]] gateway::protocol_entry amqp10_protocol(const amqp10_ports& ports = {},
                                                      const amqp10_settings& options = {});

// The ports for Kafka clients; 0 picks a free one. The AMQP port never serves them.
struct kafka_ports {
  std::string host = "127.0.0.1";           // "*": all addresses
  std::optional<std::uint16_t> port{};      // TCP; the listener "kafka"
  std::optional<std::uint16_t> tls_port{};  // TLS, with the certificate of `amqp_settings`; "kafka/ssl"
};

// Returns the entry that serves Kafka clients. Only the node's first server may have one.
[[nodiscard]] gateway::protocol_entry kafka_protocol(const kafka_ports& ports,
                                                     const kafka_settings& options = {});

// One ZeroMQ listener. The server's `listeners()` has them in the given order, under the name "zmtp".
struct zmtp_endpoint {
  std::string host = "127.0.0.1";  // "*": all addresses
  std::uint16_t port = 0;          // 0 picks a free one
  zmtp::endpoint serves{};         // the virtual host, exchange, queue and mechanism
};

// Returns the entry that serves ZeroMQ sockets. `endpoints` replaces those of `options`.
[[nodiscard]] gateway::protocol_entry zmtp_protocol(const std::vector<zmtp_endpoint>& endpoints,
                                                    zmtp_settings options = {});

// WebSocket ports for workers alone; 0 picks a free one. Without `port`, the AMQP ports accept workers at the path /ws.
struct worker_protocol_ports {
  std::string host = "127.0.0.1";           // "*": all addresses
  std::optional<std::uint16_t> port{};      // WebSocket
  std::optional<std::uint16_t> tls_port{};  // WebSocket over TLS, with the certificate of `amqp_settings`
};

// Returns the entry that accepts workers and the clients of the SDKs.
[[nodiscard]] gateway::protocol_entry worker_protocol(const worker_protocol_ports& ports = {},
                                                      const worker_protocol_settings& options = {});

}  // namespace posthorn
