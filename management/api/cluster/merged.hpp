// Events, traces and health of several nodes in one response. `?node=*` selects all nodes, and `?node=NAME`
// one. Without `node`, a request is about the node that receives it.
//
// Threads   called on the HTTP server's threads; the response may come on any thread.
// Errors    a node that is down is left out and named in a Warning header.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

// Each event has its `node`. The newest comes first.
void list_merged_events(const call& asked, const responder& answer);
void list_merged_actor_events(const call& asked, const responder& answer);

// Adds up the nodes' samples at common times.
void show_merged_health_history(const call& asked, const responder& answer);

// Each message has its `node`, and a `number` that is unique on that node.
void show_merged_trace(const call& asked, const responder& answer);
// Starts nothing while another trace is watching on any of the nodes.
void start_merged_trace(const call& asked, const responder& answer);
void stop_merged_trace(const call& asked, const responder& answer);

// The node's current traffic and resources. It is defined in management/live/live_server.cpp.
response show_health_now(const call& asked);
// An array of the same, with `node` in each.
void show_merged_health_now(const call& asked, const responder& answer);

}  // namespace posthorn::http
