// The interface through which proxies, remote clients and outboxes send to other nodes, and look up the local
// mailboxes that other nodes address.
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/links/links.hpp"
#include "cluster/queues/traffic.hpp"

#include <memory>
#include <vector>

namespace posthorn::cluster {

class traffic_transport {
public:
  traffic_transport(node_context& context, links& to_others) : node{context}, network{to_others} {}
  virtual ~traffic_transport() = default;
  traffic_transport(const traffic_transport&) = delete;
  traffic_transport& operator=(const traffic_transport&) = delete;

  // The items travel in one frame. They are dropped if the node is not up.
  virtual void send(node_number to, std::vector<traffic_item> items) = 0;
  void send_one(node_number to, traffic_item item) {
    std::vector<traffic_item> one;
    one.push_back(std::move(item));
    send(to, std::move(one));
  }
  // Returns null if this node has no such mailbox.
  [[nodiscard]] virtual std::shared_ptr<queue_port> find(const mailbox_address& address) const = 0;

  node_context& node;
  links& network;
};

// The address of the mailbox that a proxy port stands for.
[[nodiscard]] mailbox_address address_of(const queue_port& proxy);

}  // namespace posthorn::cluster
