// Lets any node use any queue: dispatches the frames of `topic::queues`.
//
//   client -> proxy port -> proxies      -> link -> remote_clients -> queue, and back the same way
//   batch  -> outbox     -> outbox_relay -> link -> outbox_relay   -> queue
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/queues/outbox_relay.hpp"
#include "cluster/queues/proxies.hpp"
#include "cluster/queues/remote_clients.hpp"
#include "cluster/queues/schema_gate.hpp"

#include <map>
#include <mutex>
#include <optional>
#include <set>

namespace posthorn {
class broker;
}

namespace posthorn::cluster {

class shared_schema;

class remote_queues final : traffic_transport {
public:
  // Made before the cluster's thread starts.
  remote_queues(node_context& context, links& to_others, shared_schema& schema);
  // Other nodes may use the broker from now on.
  void attach(broker& running) {
    broker_ = &running;
    addresses_.attach(running);
  }
  // Releases the handles of all clients. Call it after the cluster thread has stopped; it runs on the
  // caller's thread.
  void detach();

  // These may be called on any thread: see other_nodes.
  void forward(std::vector<proxied_message> messages);
  void answer(node_number at, direct_reply what);
  [[nodiscard]] bool is_up(node_number other) const;
  [[nodiscard]] outbox_relay& outboxes() noexcept { return courier_; }
  [[nodiscard]] address_registry& addresses() noexcept { return addresses_; }

private:
  struct peer {
    std::vector<publish_budget::share> beyond_window;  // blocks publishers while the link's window is full
  };

  void send(node_number to, std::vector<traffic_item> items) override;
  [[nodiscard]] std::shared_ptr<queue_port> find(const mailbox_address& address) const override;

  void on_up(node_number other);
  void on_down(node_number other);
  void take(node_number from, traffic& come);

  shared_schema& schema_;
  schema_gate gate_;
  broker* broker_ = nullptr;
  address_registry addresses_;
  std::optional<proxies> proxies_;
  remote_clients remote_clients_;
  outbox_relay courier_;
  std::map<node_number, peer> peers_;

  mutable std::mutex mutex_;  // guards `up_`
  std::set<node_number> up_;
};

}  // namespace posthorn::cluster
