#include "gateway/amqp091/server.hpp"

#include "gateway/amqp091/connection.hpp"
#include "gateway/link_service.hpp"

namespace posthorn::amqp091 {

namespace {

class amqp_gateway final : public gateway::protocol_gateway {
public:
  explicit amqp_gateway(const server_settings& settings) : settings_{settings} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {.name = "amqp091", .title = "AMQP", .detected_as = gateway::spoken::amqp, .keeps_buffers = true};
  }
  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& client) override {
    return std::make_unique<connection>(client, settings_, oversized_);
  }
  // A standby has the definitions of its main site, and must not run its links.
  void on_started(gateway::server_context& server) override {
    if (server.is_first_server && server.settings.closed_because.empty()) links_.emplace(server);
  }
  void begin_stop() override { links_.reset(); }

private:
  const server_settings settings_;
  headers_told oversized_;
  std::optional<gateway::link_service> links_;
};

gateway::server_settings core_settings_of(const server_settings& given) {
  constexpr auto fixed = gateway::listen_mode::fixed;
  gateway::protocol_entry own;
  own.gateway = std::make_shared<amqp_gateway>(given);
  own.listen = {fixed, given.host, given.port};
  if (given.tls_port) own.tls_listen = {fixed, given.tls_host, *given.tls_port};
  auto protocols = given.protocols;
  protocols.insert(protocols.begin(), std::move(own));
  return {.protocols = std::move(protocols),
          .version = given.version,
          .message_size_max = given.message_size_max,
          .connection_max = given.connection_max,
          .handshake_timeout = given.handshake_timeout,
          .threads = given.threads,
          .turn_max = given.turn_max,
          .tls = given.tls,
          .proxy_trusted = given.proxy_trusted,
          .on_http = given.on_http,
          .on_https = given.on_https,
          .on_token_http = given.on_token_http,
          .closed_because = given.closed_because,
          .anonymous_login_user = given.anonymous_login_user,
          .anonymous_login_pass = secret{given.anonymous_login_pass},
          .allows_unencrypted_logins = given.allows_unencrypted_logins || given.host != "*"};
}

}  // namespace

server::server(broker& node, const server_settings& settings)
    : gateway::server{node, core_settings_of(settings)}, frame_max_{settings.frame_max} {}

result<std::unique_ptr<server>> server::listen(broker& node, const server_settings& settings) {
  std::unique_ptr<server> made{new server{node, settings}};
  if (const auto started = made->start(); !started) return started.error();
  return made;
}

}  // namespace posthorn::amqp091
