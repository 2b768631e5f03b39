// The firehose: while a virtual host is traced, a copy of each message that is published, or that a client receives, goes to the
// exchange `amq.rabbitmq.trace`, with the routing key `publish.EXCHANGE` or `deliver.QUEUE`. Its headers describe the message.
//
// Threads   any.
#pragma once

#include "broker/broker.hpp"

#include <cstdint>
#include <string_view>
#include <vector>

namespace posthorn {

inline constexpr std::string_view firehose_exchange = "amq.rabbitmq.trace";

// A client as traces and the flow map show it. The client owns everything that this refers to.
struct client_identity {
  const broker& node;
  vhost_port& vhost;
  std::string_view connection, user, flow_name;

  [[nodiscard]] bool is_traced() const noexcept { return vhost.is_traced.load(std::memory_order_relaxed); }
};

void copy_publish_to_firehose(const client_identity& client, std::uint16_t channel, const envelope& message,
                              const std::vector<queue_ptr>& queues);
// The same for a turn. It routes the copy at once, and returns the function that sends it.
[[nodiscard]] std::function<void()> prepare_firehose_copy(
    node_context& node, const vhost_port& vhost, std::string_view sender, const envelope& message,
    const std::vector<std::shared_ptr<queue_port>>& targets);
void copy_delivery_to_firehose(const client_identity& client, std::uint16_t channel, const delivery& what,
                               std::string_view queue);

}  // namespace posthorn
