// The parts of a plan that change nothing: what prevents the migration, and what the operator should know.
//
// Threads   pure functions.
#pragma once

#include "access/policy.hpp"
#include "cli/migrate/plan.hpp"

namespace posthorn::migration {

void add_obstacles(const vhost_names& vhosts, const snapshot& source, const snapshot& target, plan& out);
void add_notes(const vhost_names& vhosts, const snapshot& source, const snapshot& target, plan& out);

// Returns the permissions of the user who is logged in, or null if there are none.
[[nodiscard]] const json::value* permissions_in(const snapshot& broker, const std::string& vhost);
// Merges the arguments of a listed queue with its policies.
[[nodiscard]] mailbox_rules rules_for(const json::value& queue, const vhost_policies& policies);

}  // namespace posthorn::migration
