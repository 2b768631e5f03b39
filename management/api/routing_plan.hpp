// Where a message would go, and by which bindings: asked of the topology as it is now, without a message.
//
// The queues are those that a message reaches that is published at this moment. Of an exchange that chooses one binding by chance
// or by a hash, it is the one that the plan has come upon.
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
  std::vector<queue_ptr> queues;        // none: nobody gets it
  std::vector<binding_ptr> bindings;    // that it goes by, in the order in which they are met
  std::vector<std::string> alternates;  // exchanges that it reaches because no binding of another one fits
  std::vector<std::string> by_chance;   // exchanges on its way choose among these for each message anew
};

[[nodiscard]] routing_plan plan_of(const topology& where, const exchange_state& exchange,
                                   std::string_view routing_key, const basic_properties& properties);

}  // namespace posthorn::http
