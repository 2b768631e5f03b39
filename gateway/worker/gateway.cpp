#include "gateway/worker/gateway.hpp"

#include "durable/actor_registry.hpp"
#include "gateway/worker/session.hpp"

namespace posthorn::worker_gateway {

namespace {

class sdk_gateway final : public gateway::protocol_gateway {
public:
  explicit sdk_gateway(settings config) : config_{config} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {.name = config_.takes_only_tokens ? "tokens" : "workers",
            .title = config_.takes_only_tokens ? "call tokens" : "Posthorn SDK",
            .detected_as = gateway::spoken::workers,
            .subprotocols = {"posthorn.v1"},
            .is_binary_only = true,
            .serves_token_http = config_.takes_only_tokens};
  }
  void on_started(gateway::server_context& server) override {
    if (config_.debug) server.node.context().actors->workers()->lift_timeouts();
  }
  void stop() override {
    searches_.stop();
    tree_.stop();
  }
  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& client) override {
    return std::make_unique<session>(client, searches_, tree_, config_);
  }

private:
  const settings config_;
  actor_searches searches_;
  worker_tree tree_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config) {
  return std::make_shared<sdk_gateway>(config);
}

}  // namespace posthorn::worker_gateway
