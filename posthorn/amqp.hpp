// The AMQP server (0-9-1 and 1.0) of a node in your own program: clients publish to its queues, exchanges and durable actors.
//
//   auto door = posthorn::listen_for_amqp(*node, {.host = "127.0.0.1", .port = 5672});
//
// Ownership   the door goes before its node does.
// Errors      `refused` when the address cannot be used; the text says why.
#pragma once

#include "posthorn/standard.hpp"

#include "gateway/amqp091/server.hpp"
#include "gateway/amqp10/gateway.hpp"
#include "gateway/core/protocol.hpp"
#include "gateway/kafka/gateway.hpp"
#include "gateway/mqtt/gateway.hpp"
#include "posthorn/node.hpp"

#include <algorithm>
#include <memory>
#include <utility>

namespace posthorn {

// An open door: `port()` and `counts()`; `stop` closes it before it goes.
using amqp_door = amqp091::server;
// Where it listens, and what it allows.
using amqp_settings = amqp091::server_settings;

// Opens a door to the node. It takes clients from the moment that this returns.
[[nodiscard]] inline result<std::unique_ptr<amqp_door>> listen_for_amqp(node& n,
                                                                        const amqp_settings& settings) {
  auto all = settings;
  const auto add_unless_given = [&all](const gateway::protocol_entry& needed) {
    const auto is_same = [&needed](const gateway::protocol_entry& one) {
      return one.gateway->traits().name == needed.gateway->traits().name;
    };
    if (std::none_of(all.protocols.begin(), all.protocols.end(), is_same)) all.protocols.push_back(needed);
  };
  // Without these gateways, this node's publishes would not reach the MQTT subscribers of other nodes, and their Kafka
  // clients would not reach the partitions that it leads.
  add_unless_given({mqtt::make_gateway({})});
  add_unless_given({kafka::make_gateway({})});

  const amqp10::settings shared{
      .speaks_as_rabbitmq = all.speaks_as_rabbitmq, .heartbeat = all.heartbeat, .frame_max = all.frame_max};
  add_unless_given({amqp10::make_gateway(shared), {gateway::listen_mode::shared}});
  return amqp_door::listen(n.broker(), all);
}

}  // namespace posthorn
