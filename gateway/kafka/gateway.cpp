#include "gateway/kafka/gateway.hpp"

#include "gateway/kafka/hub.hpp"
#include "gateway/kafka/session.hpp"

namespace posthorn::kafka {

namespace {

bool is_wildcard(std::string_view host) { return host == "*" || host == "0.0.0.0" || host == "::"; }

class kafka_gateway final : public gateway::protocol_gateway {
public:
  explicit kafka_gateway(settings config) : config_{std::move(config)} {}

  [[nodiscard]] gateway::protocol_traits traits() const override {
    return {"kafka", "Kafka", gateway::spoken::kafka};
  }

  result<void> start(gateway::server_context& server, std::span<gateway::io_worker* const> workers) override {
    const auto& served = *std::find_if(server.protocols.begin(), server.protocols.end(),
                                       [this](const auto& one) { return one.entry.gateway.get() == this; });
    if (is_wildcard(config_.advertise.host) || is_wildcard(config_.tls_advertise.host))
      return refused("kafka.advertise and kafka.tls_advertise must name a host that clients can connect to");
    if (config_.min_session_timeout > config_.max_session_timeout)
      return refused("kafka.min_session_timeout must not exceed kafka.max_session_timeout");
    if (const auto wrong = topic_defaults{config_.num_partitions, config_.topic_defaults}.check())
      return refused(*wrong);
    if (!server.is_first_server) {
      if (served.port == 0 && served.tls_port == 0) return {};
      return refused("only the first server of a node can serve Kafka: add the protocol to that one");
    }
    hub_ = std::make_unique<hub>(config_, server, *workers.front());
    hub_->node.topic_defaults = std::make_shared<const topic_defaults>(hub_->defaults);
    // A standby refuses clients, so no other node may name it.
    if (!server.settings.closed_because.empty()) return {};
    const auto cluster = hub_->links != nullptr ? hub_->links->outline() : cluster_outline{};
    hub_->peers.start({address_of(config_.advertise, served.entry.listen, served.port, cluster),
                       address_of(config_.tls_advertise, served.entry.tls_listen, served.tls_port, cluster),
                       cluster.zone});
    return {};
  }

  void stop() override {
    if (!hub_) return;
    hub_->peers.stop();
    hub_->service.stop();
  }

  [[nodiscard]] std::unique_ptr<gateway::protocol> make_protocol(gateway::connection& client) override {
    return std::make_unique<session>(*hub_, client);
  }

private:
  // On a standalone node, the host may stay empty. Each client then gets the address that it has reached.
  [[nodiscard]] static advertised_address address_of(advertised_address given,
                                                     const gateway::listen_address& listener,
                                                     std::uint16_t port, const cluster_outline& cluster) {
    if (port == 0) return {};
    if (given.port == 0) given.port = port;
    if (given.host.empty()) given.host = is_wildcard(listener.host) ? cluster.host : listener.host;
    return given;
  }

  const settings config_;
  std::unique_ptr<hub> hub_;
};

}  // namespace

std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config) {
  return std::make_shared<kafka_gateway>(std::move(config));
}

}  // namespace posthorn::kafka
