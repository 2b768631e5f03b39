#include "gateway/zmtp/gateway.hpp"

#include "gateway/zmtp/session.hpp"

namespace posthorn::zmtp {

namespace {

class zmtp_gateway final : public gateway::protocol_gateway {
public:
  explicit zmtp_gateway(settings config) : config_{std::move(config)} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {"zmtp", "ZeroMQ", gateway::spoken::zmtp};
  }
  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& client) override {
    return std::make_unique<session>(client, config_);
  }

private:
  const settings config_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config) {
  return std::make_shared<zmtp_gateway>(std::move(config));
}

}  // namespace posthorn::zmtp
