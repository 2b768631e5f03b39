#include "gateway/amqp10/gateway.hpp"

#include "gateway/amqp10/connection.hpp"

namespace posthorn::amqp10 {

namespace {

class amqp10_gateway final : public gateway::protocol_gateway {
public:
  explicit amqp10_gateway(settings config) : config_{config} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {.name = "amqp10",
            .title = "AMQP 1.0",
            .detected_as = gateway::spoken::amqp10,
            .subprotocols = {"amqp", "AMQPWSB10"},
            .is_binary_only = true};
  }
  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& transport) override {
    return std::make_unique<connection>(transport, config_);
  }

private:
  const settings config_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config) {
  return std::make_shared<amqp10_gateway>(config);
}

}  // namespace posthorn::amqp10
