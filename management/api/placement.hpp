// Has a call answered where its line of the table of routes says: here, by another node, or by all (management/api/route.hpp).
//
// Threads   called on the HTTP server's threads; the answer comes on any.
// Errors    a list that lacks a node's part names the node in a header Warning. Everything else that needs the node is 503.
#pragma once

#include "management/api/call.hpp"

namespace posthorn::http {

// The user has logged in, and may use the route.
void run_in_its_place(const route& line, const call& asked, const responder& answer);

}  // namespace posthorn::http
