// A dry run of routing: finds the queues that a message would reach in the current topology, and the bindings
// that lead there.
//
// If an exchange picks one binding at random or by a hash, the plan shows the one that this run picked.
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/properties.hpp"
#include "mailbox/routing/topology.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct routing_plan {
  std::vector<queue_ptr> queues;        // empty if the message is unroutable
  std::vector<binding_ptr> bindings;    // the bindings that it follows, in the order of traversal
  std::vector<std::string> alternates;  // alternate exchanges that it reaches because no binding matched
  std::vector<std::string> by_chance;   // destinations among which an exchange picks randomly per message
};

[[nodiscard]] routing_plan plan_of(const topology& where, const exchange_state& exchange,
                                   std::string_view routing_key, const basic_properties& properties);

}  // namespace posthorn::http
