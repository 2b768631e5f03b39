// The main loop of a node between `stop_app` and `start_app`. The store is closed, there are no clients and
// no links, and the other members see the node as down. Only the management port responds
// (node/stopped_server.hpp).
//
// Threads   the one that started the node runs the commands, one at a time; HTTP and signals use another.
#pragma once

#include "node/membership.hpp"
#include "node/run.hpp"

namespace posthorn {

// Like `run_node`, returns the exit code, or nullopt if the program has to re-execute itself.
[[nodiscard]] std::optional<int> stay_stopped(const settings& chosen, const settings_reader& read_again,
                                              node_standing standing);

}  // namespace posthorn
