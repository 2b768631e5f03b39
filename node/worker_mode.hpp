// `--worker`: the program runs its service for other nodes, with the log, the signals and the exit codes of a node.
#pragma once

#include "node/config/settings.hpp"
#include "node/exit_code.hpp"
#include "node/node_program.hpp"

#include <string>
#include <vector>

namespace posthorn {

// The settings of the table [worker].
[[nodiscard]] std::vector<program_setting> worker_setting_table();

// Returns after a signal, or when a node has rejected the worker. An empty `url` means the default of `worker_settings`.
[[nodiscard]] exit_code run_as_worker(const std::string& url, const settings& chosen,
                                      const settings_reader& read_again, const node_program& program);

}  // namespace posthorn
