#include "gateway/mqtt/gateway.hpp"

#include "gateway/mqtt/client.hpp"

namespace posthorn::mqtt {
namespace {

class mqtt_gateway final : public gateway::protocol_gateway {
public:
  explicit mqtt_gateway(settings given) : settings_{std::move(given)} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {"mqtt", "MQTT", gateway::spoken::mqtt, {"mqtt", "mqttv3.1"}};
  }

  result<void> start(gateway::server_context& server, std::span<gateway::io_worker* const> workers) override {
    if (settings_.exchange.empty() || settings_.exchange.size() > envelope::name_size_max)
      return refused("mqtt.exchange must be the name of a topic exchange");
    if (settings_.receive_maximum == 0) return refused("mqtt.receive_maximum must be at least 1");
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
  const settings settings_;
  std::shared_ptr<hub> hub_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings given) {
  return std::make_shared<mqtt_gateway>(std::move(given));
}

}  // namespace posthorn::mqtt
