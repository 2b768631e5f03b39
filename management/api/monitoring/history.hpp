// Serves the recorded load of queues, kinds and nodes, merged from all nodes of the cluster.
//
// Threads   called on the HTTP server's threads.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void show_history(const call& asked, const responder& answer);

}  // namespace posthorn::http
