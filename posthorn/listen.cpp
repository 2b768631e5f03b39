#include "posthorn/listen.hpp"

#include "gateway/amqp091/server.hpp"
#include "gateway/amqp10/gateway.hpp"
#include "gateway/core/protocol.hpp"
#include "gateway/kafka/gateway.hpp"
#include "gateway/listener_names.hpp"
#include "gateway/mqtt/gateway.hpp"
#include "gateway/stomp/gateway.hpp"
#include "gateway/worker/gateway.hpp"
#include "gateway/zmtp/gateway.hpp"

#include <algorithm>

namespace posthorn {

namespace {

gateway::protocol_entry protocol_at(std::shared_ptr<gateway::protocol_gateway> protocol,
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

}  // namespace

result<std::unique_ptr<amqp_door>> listen_for_amqp(node& n, const amqp_settings& settings) {
  amqp091::server_settings all{settings};
  const auto add_unless_given = [&all](const gateway::protocol_entry& needed) {
    const auto is_same = [&needed](const gateway::protocol_entry& one) {
      return one.gateway->traits().name == needed.gateway->traits().name;
    };
    if (std::none_of(all.protocols.begin(), all.protocols.end(), is_same)) all.protocols.push_back(needed);
  };
  // Without these gateways, this node's publishes would not reach the MQTT subscribers of other nodes, and their Kafka
  // clients would not reach the partitions that it leads.
  add_unless_given({mqtt::make_gateway({})});
  add_unless_given({kafka::make_gateway({})});

  const amqp10::settings shared{
      .speaks_as_rabbitmq = all.speaks_as_rabbitmq, .heartbeat = all.heartbeat, .frame_max = all.frame_max};
  add_unless_given({amqp10::make_gateway(shared), {gateway::listen_mode::shared}});
  auto server = amqp091::server::listen(n.broker(), all);
  if (!server) return server.error();
  return std::unique_ptr<amqp_door>{new amqp_door{std::move(*server)}};
}

result<std::unique_ptr<http_door>> listen_for_http(node& n, const http_door_settings& settings,
                                                   const amqp_door* amqp) {
  return http_door::listen(n.broker(), settings, amqp != nullptr ? amqp->server_.get() : nullptr,
                           n.inner_door());
}

amqp_door::amqp_door(std::unique_ptr<amqp091::server> server) : server_{std::move(server)} {}
amqp_door::~amqp_door() = default;

std::uint16_t amqp_door::port() const noexcept { return server_->port(); }

std::uint16_t amqp_door::tls_port() const noexcept { return server_->tls_port(); }

const std::vector<gateway::listener_report>& amqp_door::listeners() const noexcept {
  return server_->listeners();
}

gateway::server_counts amqp_door::counts() const noexcept { return server_->counts(); }

std::optional<std::pair<std::string, int>> amqp_door::certificate() const { return server_->certificate(); }

result<void> amqp_door::reload_tls(const net::tls_settings& settings) {
  return server_->reload_tls(settings);
}

void amqp_door::stop(std::chrono::milliseconds timeout) { server_->stop(timeout); }

std::uint16_t listener_port(const amqp_door& server, std::string_view listener) {
  for (const auto& one : server.listeners()) {
    if (gateway::listener_name(one) == listener) return one.port;
  }
  return 0;
}

gateway::protocol_entry mqtt_protocol(const protocol_ports& ports, const mqtt_settings& options) {
  return protocol_at(mqtt::make_gateway(options), ports, gateway::usual_mqtt_ports);
}

gateway::protocol_entry stomp_protocol(const protocol_ports& ports, const stomp_settings& options) {
  return protocol_at(stomp::make_gateway(options), ports, gateway::usual_stomp_ports);
}

gateway::protocol_entry amqp10_protocol(const amqp10_ports& ports, const amqp10_settings& options) {
  auto entry =
      protocol_at(amqp10::make_gateway(options),
                  {.host = ports.host, .web_port = ports.web_port, .web_tls_port = ports.web_tls_port},
                  {.websocket = gateway::usual_web_amqp_port});
  entry.listen = {gateway::listen_mode::shared};
  return entry;
}

gateway::protocol_entry kafka_protocol(const kafka_ports& ports, const kafka_settings& options) {
  gateway::protocol_entry entry{kafka::make_gateway(options)};
  if (ports.port) entry.listen = {gateway::listen_mode::fixed, ports.host, *ports.port};
  if (ports.tls_port) entry.tls_listen = {gateway::listen_mode::fixed, ports.host, *ports.tls_port};
  return entry;
}

gateway::protocol_entry zmtp_protocol(const std::vector<zmtp_endpoint>& endpoints, zmtp_settings options) {
  gateway::protocol_entry entry;
  options.endpoints.clear();
  for (const auto& one : endpoints) {
    entry.endpoints.push_back({gateway::listen_mode::fixed, one.host, one.port});
    options.endpoints.push_back(one.serves);
  }
  entry.gateway = zmtp::make_gateway(std::move(options));
  return entry;
}

gateway::protocol_entry worker_protocol(const worker_protocol_ports& ports,
                                        const worker_protocol_settings& options) {
  using enum gateway::listen_mode;
  return {.gateway = worker_gateway::make_gateway(options),
          .web_listen = {ports.port ? fixed : shared, ports.host, ports.port.value_or(0)},
          .web_tls_listen = {ports.tls_port ? fixed : none, ports.host, ports.tls_port.value_or(0)}};
}

}  // namespace posthorn
