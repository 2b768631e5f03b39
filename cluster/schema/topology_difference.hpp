// Lists what clients have declared in a topology, in an order that is the same on all nodes, and compares two
// topologies.
//
// Threads   plain functions.
#pragma once

#include "mailbox/routing/topology.hpp"

#include <vector>

namespace posthorn::cluster {

// Sorted by name, without the exchanges that every virtual host has.
[[nodiscard]] std::vector<exchange_definition> declared_exchanges(const topology& where);
// Sorted by id, without the mailboxes of durable actors.
[[nodiscard]] std::vector<queue_ptr> declared_queues(const topology& where);
// Sorted by id.
[[nodiscard]] std::vector<binding_ptr> declared_bindings(const topology& where);

// Returns the changes that turn `from` into `to`. A queue that has the same id in both is never removed.
[[nodiscard]] topology::changes difference(topology from, const topology& to);

}  // namespace posthorn::cluster
