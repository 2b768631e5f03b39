// What the MQTT connections of one node share.
//
// Ownership   the gateway owns it. Routes and actors refer to it weakly, because they outlive the server.
// Threads     any; each part has its own lock, or one instance per I/O thread.
#pragma once

#include "gateway/core/server_context.hpp"
#include "gateway/mqtt/actor_calls.hpp"
#include "gateway/mqtt/client_ids.hpp"
#include "gateway/mqtt/live_routes.hpp"
#include "gateway/mqtt/local_subscribers.hpp"
#include "gateway/mqtt/peer_gateways.hpp"
#include "gateway/mqtt/settings.hpp"
#include "gateway/mqtt/state_kind.hpp"

namespace posthorn::mqtt {

// Only its I/O thread uses this, except for `mailbox`.
struct hub_thread {
  hub_thread(hub& shared, gateway::server_context& server, gateway::io_worker& worker)
      : mailbox{worker.mailbox}, calls{shared, server.replies, worker}, subscribers{shared, worker.index} {}

  const std::shared_ptr<gateway::io_mailbox> mailbox;
  actor_calls calls;
  local_subscribers subscribers;
};

class hub : public std::enable_shared_from_this<hub> {
public:
  hub(settings given, gateway::server_context& server, std::span<gateway::io_worker* const> workers);

  result<void> start();
  // The I/O threads have ended.
  void stop();

  // Returns a number that is unique in the cluster. It follows the wall clock, and exceeds all that were observed.
  [[nodiscard]] std::uint64_t next_stamp() noexcept;
  void observe(std::uint64_t stamp) noexcept;
  [[nodiscard]] static node_number node_of_stamp(std::uint64_t stamp) noexcept {
    return {stamp & node_number_max};
  }

private:
  void on_access_changed();
  void clear_deleted_vhosts();

  std::atomic<std::uint64_t> last_tick_{0};
  std::map<std::string, std::weak_ptr<vhost_port>> vhosts_;  // Only the first I/O thread uses it.
  std::atomic<bool> is_access_stale_{false};

public:
  const settings config;
  broker& owner;
  node_context& node;
  const std::uint64_t run = next_stamp();  // Identifies this start of the node.
  caf::telemetry::int_counter* const dropped;
  caf::telemetry::int_counter* const takeovers;
  caf::telemetry::int_gauge* const subscription_count;

  std::deque<hub_thread> threads;
  client_ids clients{*this};
  live_routes routes{*this};
  peer_gateways peers{*this};
  state_kind kind{*this};
};

}  // namespace posthorn::mqtt
