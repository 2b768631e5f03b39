// The firehose: while a virtual host is traced, a copy of each message that a client publishes or receives goes to the
// exchange `amq.rabbitmq.trace`, with the routing key `publish.EXCHANGE` or `deliver.QUEUE`. Its headers describe the message.
//
// Threads   any.
#pragma once

#include "broker/broker.hpp"

#include <cstdint>
#include <string_view>
#include <vector>

namespace posthorn {

// A client as traces and the flow map show it. The client owns everything that this refers to.
struct client_identity {
  const broker& node;
  vhost_port& vhost;
  std::string_view connection, user, flow_name;

  [[nodiscard]] bool is_traced() const noexcept { return vhost.is_traced.load(std::memory_order_relaxed); }
};

void copy_publish_to_firehose(const client_identity& client, std::uint16_t channel, const envelope& message,
                              const std::vector<queue_ptr>& queues);
void copy_delivery_to_firehose(const client_identity& client, std::uint16_t channel, const delivery& what,
                               std::string_view queue);

}  // namespace posthorn
