// The node's trace of messages, as the management API starts, stops and reads it.
//
// Threads   called on the HTTP server's threads.
#pragma once

#include "base/result.hpp"
#include "mailbox/routing/trace_buffer.hpp"

namespace posthorn::http {

class trace_view {
public:
  virtual ~trace_view() = default;

  // Fails with `overloaded` if another trace is still running, or the node is starting.
  virtual result<void> start(const trace_watch& watch) = 0;
  virtual void stop() = 0;
  [[nodiscard]] virtual trace_report report(wanted_stations which) const = 0;
};

}  // namespace posthorn::http
