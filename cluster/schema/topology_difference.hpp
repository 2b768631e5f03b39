// Lists what clients have made in a topology, in an order that is the same on all nodes, and compares two topologies.
//
// Threads   plain functions.
#pragma once

#include "mailbox/routing/topology.hpp"

#include <vector>

namespace posthorn::cluster {

// They come by name, without those that every virtual host has.
[[nodiscard]] std::vector<exchange_definition> declared_exchanges(const topology& where);
// They come by id, without the mailboxes of durable actors.
[[nodiscard]] std::vector<queue_ptr> declared_queues(const topology& where);
// They come by id.
[[nodiscard]] std::vector<binding_ptr> declared_bindings(const topology& where);

// Gives the changes that `from` has to follow to become `to`. A queue that both have under one id is never removed.
[[nodiscard]] topology::changes difference(topology from, const topology& to);

}  // namespace posthorn::cluster
