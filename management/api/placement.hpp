// Runs a request where its entry in the route table says: on this node, on another, or on all
// (management/api/core/route.hpp).
//
// Threads   called on the HTTP server's threads; the response may come on any thread.
// Errors    a list that lacks a node's part names that node in a Warning header. Any other request that needs
//           the node fails with 503.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

// The user must be authenticated, and authorized for the route.
void run_in_its_place(const route& line, const call& asked, const responder& answer);

}  // namespace posthorn::http
