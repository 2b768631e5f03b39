// The program of a node between `stop_app` and `start_app`. The store is closed, there are no clients and no links, and the
// other members count the node as down. Only the management port answers (node/stopped_server.hpp).
//
// Threads   the one that started the node carries out the orders, one at a time; HTTP and signals have another.
#pragma once

#include "node/membership.hpp"
#include "node/run.hpp"

namespace posthorn {

// Returns as `run_node` does: nothing means that the program is to be executed anew.
[[nodiscard]] std::optional<int> stay_stopped(const settings& chosen, const settings_reader& read_again,
                                              node_standing standing);

}  // namespace posthorn
