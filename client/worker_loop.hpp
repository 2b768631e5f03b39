// Keeps a C++ worker connected to one of its nodes, until it has to stop. In a cluster, it also opens a direct
// connection to each other node (docs/internals/worker-protocol.md).
//
// Threads   blocks its thread, which must block SIGPIPE. Each direct connection has its own thread.
// Errors    `refused` for a bad setting, and if a node refuses the service or the login. A token that rotates may be
//           refused after the first login.
#pragma once

#include "client/worker_settings.hpp"
#include "client/worker_threads.hpp"

namespace posthorn::workers {

struct worker_program {
  std::string title;  // names the service and its release in the log
  std::string manifest;
  worker_threads::rules handlers;
  std::function<bool()> must_stop;
};

// No handler runs after it has returned. It ends the process if a handler cannot be stopped.
[[nodiscard]] result<void> run_worker(const worker_settings& settings, const worker_program& program);

}  // namespace posthorn::workers
