// GET /api/flow: the flow map of the cluster, or of one node (management/views/flow_graph.hpp).
//
// The node that is asked calls the others twice, with `?step=outline` and `?step=group`, and the plan as the body.
//
// Errors    a node that is down is left out, and named in `notes` and in a Warning header.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void show_flow(const call& asked, const responder& answer);

}  // namespace posthorn::http
