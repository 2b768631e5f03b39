// The part of the recovery routes that concerns durable actors.
#pragma once

#include "access/group_record.hpp"
#include "management/api/call.hpp"

#include <string>

namespace posthorn::http {

// Returns the service, or else a kind, by which an operator names this group.
[[nodiscard]] std::string name_of_actors(const group_record& group);

// Recovers each group of the kind or service that has no leader, and a replica on this member of a cluster.
void recover_actors(const call& asked, const std::string& name, const responder& answer);

}  // namespace posthorn::http
