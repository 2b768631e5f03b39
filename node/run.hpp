// One node, from its settings to its end: the store, the broker, the doors to it, the signals.
#pragma once

#include "broker/node_context.hpp"
#include "node/config/settings.hpp"
#include "node/node_program.hpp"

#include <optional>

namespace posthorn {

// Returns what the process is to end with, once a signal ended the node or it could not start; then it has said why,
// in one sentence, on standard error. Installs signal handlers, so it is called once in a process.
// Nothing: the node joins or leaves a cluster, or starts after `stop_app`, and its program is to be executed anew.
//
//   SIGTERM, SIGINT   stop: no new connections, clients are told, what is under way is finished; at most 5 s
//                     after the worker processes have drained
//   the same again    end at once; what was confirmed is safe
//   SIGHUP            read the settings again, and apply those that can change while the node runs
[[nodiscard]] std::optional<int> run_node(const settings& chosen, const settings_reader& read_again,
                                          const fault_plan& faults, const node_program& program);

}  // namespace posthorn
