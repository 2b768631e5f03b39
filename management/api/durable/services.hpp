// The services that run in workers or in the nodes' programs, their workers, and their failures.
//
//   GET    /api/services
//   GET    /api/services/NAME       also has failures, manifests, and whether each release can be stopped
//   POST   /api/services/NAME/use   {"release": "4f1c"}
//   DELETE /api/services/NAME
//   GET    /api/workers?service=NAME
//   GET    /api/actors/failure?name=order/7
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void list_services(const call& asked, const responder& answer);
void show_service(const call& asked, const responder& answer);
void use_service_release(const call& asked, const responder& answer);
void delete_stored_service(const call& asked, const responder& answer);
void list_workers(const call& asked, const responder& answer);
response show_actor_failure(const call& asked);

}  // namespace posthorn::http
