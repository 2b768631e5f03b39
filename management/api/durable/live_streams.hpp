// Watches and outputs as server-sent events (docs/services/live.md). Any node answers them.
//
//   GET /actors/KIND/ID/watch/QUERY?input=JSON
//   GET /actors/KIND/ID/outputs/NAME?after=CURSOR
//
// Threads   called on the HTTP server's threads; answers come on any.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void stream_watch(const call& asked, const responder& answer);
void stream_output(const call& asked, const responder& answer);

}  // namespace posthorn::http
