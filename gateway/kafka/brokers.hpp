// The brokers that one client is told about, and which of them serves a partition or coordinator.
//
// That is normally the leader. In single-address mode it is the only broker, and for a leader that lacks the client's
// listener it is the first broker that has one. These forward the client's requests.
//
// Threads   the call's.
#pragma once

#include "gateway/kafka/call.hpp"
#include "gateway/kafka/peers.hpp"

namespace posthorn::kafka {

class broker_view {
public:
  // `list`, `broker_for` and `target_of` need a call with a connection.
  explicit broker_view(call& c);

  [[nodiscard]] std::int32_t own_id() const noexcept { return id_of(self_); }
  [[nodiscard]] std::int32_t id_of(node_number node) const noexcept {
    return call_.config().single_address ? 0 : static_cast<std::int32_t>(node.value);
  }
  [[nodiscard]] std::vector<metadata_response_broker> list() const;
  [[nodiscard]] bool is_up(node_number node) const { return running_->contains(node); }
  // Returns nullopt if the stream has no leader, or that node's gateway is not up.
  [[nodiscard]] std::optional<node_number> leader_of(const queue_definition& stream) const;
  [[nodiscard]] std::int32_t broker_for(node_number leader) const;
  // Returns the stream's leader if this node serves the stream, and otherwise this node, which then refuses.
  [[nodiscard]] node_number target_of(const queue_definition& stream) const;

private:
  [[nodiscard]] const advertised_address& address_in(const peer_hello& hello) const;

  call& call_;
  node_number self_;
  std::shared_ptr<const peer_set::directory> running_;
  mutable std::optional<bool> is_tls_;
};

// Call this after a response that lacks a leader. A client keeps asking on an open connection, even if other nodes
// know the leader.
void close_if_cut_off(call& c);

}  // namespace posthorn::kafka
