// The status of the shovels and federation links of the whole cluster, and their restart
// (docs/reference/http.md).
//
// Threads   called on the HTTP server's threads; the response may come on any thread.
// Errors    a node that does not respond is left out and named in a Warning header.
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void list_links(const call& asked, const responder& answer);
void list_shovels(const call& asked, const responder& answer);
void show_shovel(const call& asked, const responder& answer);
void list_federation_links(const call& asked, const responder& answer);
void list_down_federation_links(const call& asked, const responder& answer);

// The path names a shovel, or the id of any link. The link is restarted wherever it runs now.
void restart_link(const call& asked, const responder& answer);
void delete_shovel(const call& asked, const responder& answer);

}  // namespace posthorn::http
