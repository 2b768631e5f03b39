// The calls of a test: those of the worker protocol, and those that inspect the nodes.
//
// Threads   the test server's.
// Errors    `invalid_item`.
#pragma once

#include "durable/live/poll_items.hpp"
#include "durable/workers/protocol/item.hpp"
#include "node/test_server/simulated_nodes.hpp"

namespace posthorn::test_server {

// Is polled between the nodes' steps until it returns the reply. It must not outlive its node.
using open_call = std::function<std::optional<workers::item>()>;

// `holder` is null unless the connection has a call token.
[[nodiscard]] open_call start_call(simulated_nodes& nodes, const running_node& via, const workers::item& call,
                                   const live::token_holder* holder);

}  // namespace posthorn::test_server
