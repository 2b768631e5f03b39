// The calls of a test: those of the worker protocol, and those that inspect the nodes.
//
// Threads   the test server's.
// Errors    `invalid_item`.
#pragma once

#include "durable/workers/protocol/item.hpp"
#include "node/test_server/simulated_nodes.hpp"

namespace posthorn::test_server {

// Is polled between the nodes' steps until it returns the reply. It must not outlive its node.
using open_call = std::function<std::optional<workers::item>()>;

[[nodiscard]] open_call start_call(simulated_nodes& nodes, const running_node& via,
                                   const workers::item& call);

}  // namespace posthorn::test_server
