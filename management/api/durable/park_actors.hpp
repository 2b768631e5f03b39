// Parks messages of many durable actors with one request. docs/reference/http.md describes it.
//
//   POST /api/actors/park?plan   {"names": ["order/7", "order/9"], "filter": "failures>0"}
//
// Each node that runs some of the actors starts one move for them. The response lists these parts.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void park_actors(const call& asked, const responder& answer);

}  // namespace posthorn::http
