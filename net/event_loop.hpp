// The event loop of a thread that serves HTTP.
//
// An HTTP connection is owned by the one handler that continues its request: a wait for the socket, or work that holds its
// responder. If that handler throws, unwinding destroys the connection and closes its socket. The loop only has to report the
// exception and continue. A handler that repeats, such as an accept or a timer, must schedule its successor even if it throws.
#pragma once

#include "base/exception_text.hpp"

#include <boost/asio/io_context.hpp>

#include <functional>
#include <string>

namespace posthorn::net {

// Runs `io` until it is stopped or has no work. Calls `report` with the text of each exception that a handler throws.
inline void run_event_loop(boost::asio::io_context& io,
                           const std::function<void(const std::string&)>& report) {
  for (;;) {
    try {
      io.run();
      return;
    } catch (...) {
      report(current_exception_text());
    }
  }
}

}  // namespace posthorn::net
