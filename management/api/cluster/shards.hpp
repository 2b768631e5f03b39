// What the routes for shards share with those for their load and their recovery.
#pragma once

#include "access/group_record.hpp"
#include "management/api/core/call.hpp"

#include <string>

namespace posthorn::http {

[[nodiscard]] response no_shards_alone();
[[nodiscard]] response no_such_actors(const std::string& name);

// Returns the fraction of all shard keys that belongs to the group.
[[nodiscard]] double share_of(const group_record& group);
// Returns the service, or else a kind, by which an operator names this group.
[[nodiscard]] std::string name_of_actors(const group_record& group);

// Recovers each group of the kind or service that has no leader, and a replica on this member of a cluster.
void recover_actors(const call& asked, const std::string& name, const responder& answer);

}  // namespace posthorn::http
