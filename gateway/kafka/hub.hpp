// The state that all Kafka connections of a node share.
//
// Threads   any.
#pragma once

#include "gateway/kafka/epoch_cache.hpp"
#include "gateway/kafka/peer_service.hpp"
#include "gateway/kafka/peers.hpp"
#include "gateway/kafka/request_metrics.hpp"
#include "gateway/kafka/settings.hpp"
#include "mailbox/kafka/topic_defaults.hpp"

#include <random>

namespace posthorn::kafka {

struct hub {
  hub(settings given, gateway::server_context& of, gateway::io_worker& first_worker)
      : config{std::move(given)}, server{of}, service{*this, first_worker} {
    responses.limit(node.uploads.max());
  }

  const settings config;
  const topic_defaults defaults{config.num_partitions, config.topic_defaults};
  gateway::server_context& server;
  node_context& node = server.node.context();
  gateway_links* const links = node.others != nullptr ? node.others->kafka_gateways() : nullptr;
  request_metrics metrics{node.system.metrics()};
  publish_budget
      responses;  // Counts fetched batches until they are sent. Above its limit, fetches read less.
  epoch_cache epochs;
  peer_set peers{*this};
  peer_service service;
};

[[nodiscard]] inline std::uint64_t random_62_bits() {
  thread_local std::random_device source;
  return (std::uint64_t{source()} << 32U | source()) >> 2U;
}

}  // namespace posthorn::kafka
