// The management API: finds the line of the table of routes that a request asks for (management/api/routes.cpp), finds out who asks,
// and whether that user may.
//
// A call may take long, and so it is run by `later`, after the login.
//
// Threads   the handler is called on the HTTP server's threads; `later` may be called from any thread.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"
#include "net/http/cross_origin.hpp"
#include "net/http/message.hpp"
#include "net/http/server.hpp"

#include <functional>

namespace posthorn::http {

// The node's parts outlive the handler, and what `later` still has to run. Pages of the sites in `origins` are served, too.
// `for_other_nodes` gets the handler of the calls that they pass on, which may be called on any thread.
[[nodiscard]] deferring_handler make_management(const node_parts& node, run_later later,
                                                allowed_origins origins = {},
                                                passed_handler* for_other_nodes = nullptr);
// Lets only the requests for metrics through, for a port of their own.
[[nodiscard]] deferring_handler metrics_of(deferring_handler management);

// Lets administrators send a file of definitions, which may be large. Whatever can be said before the body is there is said: a
// client that may not come in need not send it.
[[nodiscard]] body_gate make_body_gate(const node_parts& node, run_later later, allowed_origins origins = {});

}  // namespace posthorn::http
