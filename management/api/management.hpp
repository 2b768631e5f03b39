// The management API: finds the line of the table of routes that a request asks for (management/api/routes.cpp), finds out who asks,
// and whether that user may.
//
// Threads   a management request may take long, and `later` runs it after the login. Calls of actors run on the
//           threads of `node_parts::calls`, several at a time. `later` may be called from any thread.
#pragma once

#include "management/api/core/call.hpp"
#include "management/views/cluster_view.hpp"
#include "net/http/cross_origin.hpp"
#include "net/http/message.hpp"
#include "net/http/server.hpp"

#include <functional>

namespace posthorn::http {

// Returns true for a call of an actor, or a request for its reply. The method and the path decide.
[[nodiscard]] bool is_actor_call(const request& asked);

// The node's parts outlive the handler, and what `later` still has to run. Pages of the sites in `origins` are served, too.
// `for_other_nodes` gets the handler of the calls that they pass on, which may be called on any thread.
[[nodiscard]] deferring_handler make_management(const node_parts& node, run_later later,
                                                allowed_origins origins = {},
                                                passed_handler* for_other_nodes = nullptr);
// Lets only the requests for metrics through, for a port of their own. There, /metrics needs no login.
[[nodiscard]] deferring_handler metrics_of(deferring_handler management);

// Admits the large bodies of definitions, messages and calls after a login. A client that is rejected need not
// send its body.
[[nodiscard]] body_gate make_body_gate(const node_parts& node, run_later later, allowed_origins origins = {});

}  // namespace posthorn::http
