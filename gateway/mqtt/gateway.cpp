#include "gateway/mqtt/gateway.hpp"

#include "gateway/mqtt/client.hpp"

namespace posthorn::mqtt {
namespace {

class mqtt_gateway final : public gateway::protocol_gateway {
public:
  explicit mqtt_gateway(settings given) : settings_{std::move(given)} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {.name = "mqtt",
            .title = "MQTT",
            .detected_as = gateway::spoken::mqtt,
            .subprotocols = {"mqtt", "mqttv3.1"},
            .is_binary_only = true};
  }

  result<void> start(gateway::server_context& server, std::span<gateway::io_worker* const> workers) override {
    if (settings_.exchange.empty() || settings_.exchange.size() > envelope::name_size_max)
      return refused("mqtt.exchange must be the name of a topic exchange");
    if (settings_.receive_maximum == 0) return refused("mqtt.receive_maximum must be at least 1");
    if (!server.is_first_server) return check_unused(server.settings);
    hub_ = std::make_shared<hub>(settings_, server, workers);
    auto started = hub_->start();
    if (!started) stop();
    return started;
  }

  void stop() override {
    if (hub_) std::exchange(hub_, nullptr)->stop();
  }

  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& connection) override {
    return std::make_unique<client>(*hub_, connection);
  }

private:
  // A node has one hub, so the gateway of a further server stays inactive.
  [[nodiscard]] result<void> check_unused(const gateway::server_settings& server) const {
    for (const auto& entry : server.protocols) {
      for (const auto* at : {&entry.listen, &entry.tls_listen, &entry.web_listen, &entry.web_tls_listen}) {
        if (entry.gateway.get() == this && at->mode != gateway::listen_mode::none)
          return refused("only the first server of a node can serve MQTT: add the protocol to that one");
      }
    }
    return {};
  }

  const settings settings_;
  std::shared_ptr<hub> hub_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings given) {
  return std::make_shared<mqtt_gateway>(std::move(given));
}

}  // namespace posthorn::mqtt
