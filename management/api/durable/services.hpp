// The services whose handlers run in workers, and the workers of all members.
//
//   GET    /api/services
//   GET    /api/services/NAME       also has the manifest of each release
//   POST   /api/services/NAME/use   {"release": "4f1c"}
//   DELETE /api/services/NAME
//   GET    /api/workers?service=NAME
#pragma once

#include "management/api/core/call.hpp"

namespace posthorn::http {

void list_services(const call& asked, const responder& answer);
void show_service(const call& asked, const responder& answer);
void use_service_release(const call& asked, const responder& answer);
void delete_stored_service(const call& asked, const responder& answer);
void list_workers(const call& asked, const responder& answer);

}  // namespace posthorn::http
