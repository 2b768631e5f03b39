#include "gateway/kafka/brokers.hpp"

#include "broker/queues/queue_port.hpp"
#include "gateway/kafka/hub.hpp"

namespace posthorn::kafka {

namespace {

std::string reached_host(gateway::connection& client) {
  namespace ip = boost::asio::ip;
  const auto address = client.socket().line().local_endpoint().address();
  if (!address.is_v6() || !address.to_v6().is_v4_mapped()) return address.to_string();
  return ip::make_address_v4(ip::v4_mapped, address.to_v6()).to_string();
}

}  // namespace

broker_view::broker_view(call& c)
    : call_{c}, self_{c.shared().node.number}, running_{c.shared().peers.running()} {}

const advertised_address& broker_view::address_in(const peer_hello& hello) const {
  // The plain listener accepts TLS, too, so the port decides.
  auto& client = *call_.connection();
  if (!is_tls_)
    is_tls_ = client.socket().line().is_encrypted() && client.local_port() == client.served().tls_port;
  return *is_tls_ ? hello.tls : hello.plain;
}

void close_if_cut_off(call& c) {
  if (lease_of(c.shared().node.schema) == lease_state::lost)
    c.connection()->close("this node has no majority, so the client has to ask another one");
}

std::vector<metadata_response_broker> broker_view::list() const {
  const bool is_single = call_.config().single_address;
  std::vector<metadata_response_broker> all;
  // Clients forget the brokers that are not listed, so a node that may be cut off lists the others, too.
  for (const auto& [node, hello] : call_.is_current() ? *running_ : call_.shared().peers.known()) {
    const auto& at = address_in(hello);
    if (at.port == 0 || (is_single && node != self_)) continue;
    all.push_back({id_of(node), at.host.empty() ? reached_host(*call_.connection()) : at.host, at.port});
    if (!is_single && !hello.rack.empty()) all.back().rack = hello.rack;
  }
  return all;
}

std::optional<node_number> broker_view::leader_of(const queue_definition& stream) const {
  const auto leader = stream.port ? port_of(stream).home() : std::nullopt;
  return leader && is_up(*leader) ? leader : std::nullopt;
}

std::int32_t broker_view::broker_for(node_number leader) const {
  if (leader == self_ || call_.config().single_address || address_in(running_->at(leader)).port != 0)
    return id_of(leader);
  for (const auto& [node, hello] : *running_) {
    if (address_in(hello).port != 0) return id_of(node);
  }
  return own_id();
}

node_number broker_view::target_of(const queue_definition& stream) const {
  const auto leader = leader_of(stream);
  return leader && broker_for(*leader) == own_id() ? *leader : self_;
}

}  // namespace posthorn::kafka
