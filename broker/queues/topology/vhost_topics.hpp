// The work of a virtual host's actor for Kafka topics, on a standalone node and in a cluster.
#pragma once

#include "broker/node_context.hpp"

#include <string>

namespace posthorn {

// Gives a command that may create a topic a random topic id. On a standalone node, it also chooses the ids of new
// partitions. Commands for other exchanges stay as they are.
void choose_topic_ids(declare_exchange& command, node_context& node);

// Returns the name of the durable actor that a binding needs. For a feed to "kind/", any actor of the kind will do.
[[nodiscard]] std::string actor_to_bind(const bind& command);

// Posts `change_rules` to those partitions that run on this node and whose topic or feeds have changed.
void notify_partitions(const topology& published, const topology::changes& changes);

// Returns the changes without those of hidden objects and of a topic's settings, which have no event.
[[nodiscard]] topology::changes announced_changes(topology::changes changes);

}  // namespace posthorn
