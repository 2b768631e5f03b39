#include "gateway/stomp/gateway.hpp"

#include "gateway/stomp/session.hpp"

namespace posthorn::stomp {

namespace {

class stomp_gateway final : public gateway::protocol_gateway {
public:
  explicit stomp_gateway(settings config) : config_{std::move(config)} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {"stomp", "STOMP", gateway::spoken::stomp, {"v12.stomp", "v11.stomp", "v10.stomp", "stomp"}};
  }
  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& client) override {
    return std::make_unique<session>(client, config_);
  }

private:
  const settings config_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config) {
  return std::make_shared<stomp_gateway>(std::move(config));
}

}  // namespace posthorn::stomp
