// Runs a service in a process of its own, as a worker of a plain `posthornd`. A crash in a handler then ends only
// this process. See docs/services/cpp.md.
//
//   posthorn::serve({}, posthorn::service("shop").with(stock(), order())).value();
#pragma once

#include "posthorn/standard.hpp"

#include "client/worker_main.hpp"
#include "posthorn/service.hpp"

namespace posthorn {

// Runs the handlers of the service for a node, and reconnects by itself. After SIGTERM, SIGINT or `settings.stop`, it
// waits for the running handlers and returns. Returns `refused` if a setting is invalid, or if a node refuses the login
// or the service.
[[nodiscard]] inline result<void> serve(const worker_settings& settings, const service& all) {
  const auto kinds = all.kinds();
  return kinds ? workers::serve_kinds(settings, *kinds) : kinds.error();
}

}  // namespace posthorn
