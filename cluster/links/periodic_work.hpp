// Runs work on the cluster's thread at a fixed interval, for as long as the thread runs.
//
// The work must decide from the current state each time, and must carry no traffic of clients. An exception
// then costs only that run.
//
// Threads   the cluster's.
#pragma once

#include "base/fault_injection.hpp"
#include "cluster/links/links.hpp"

namespace posthorn::cluster {

// The first run is within one interval. `name` is a literal that completes "a timer of ...".
inline void run_periodically(links& network, std::chrono::milliseconds interval, const char* name,
                             std::function<void()> work) {
  network.at_next(interval, [&network, interval, name, work = std::move(work)] {
    run_periodically(network, interval, name, work);
    try {
      fault_site("timer.tick", name);
      work();
    } catch (...) {
      network.contain_exception(std::string{"a timer of "} + name + " is skipped once");
    }
  });
}

}  // namespace posthorn::cluster
