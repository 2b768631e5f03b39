// The policies and parameters that link the target's queues to the source's.
//
// Only one policy applies to a queue. So each linked queue gets a copy of the policy that applies to it, with
// the upstream added and a higher priority. The copies list their queues by name: a pattern would also match
// queues that exist only on the target, and their links would declare them on the source.
//
// The upstream set `all` would include the migration's upstream, and an exchange that is federated with it
// would receive each message a second time. Policies name a set of all other upstreams meanwhile.
//
// Threads   pure functions.
#pragma once

#include "access/policy.hpp"
#include "cli/migrate/source_address.hpp"

namespace posthorn::migration {

// The entries have the format of a definitions file.
struct policy_changes {
  json::array to_set{}, to_delete{};

  [[nodiscard]] bool empty() const noexcept { return to_set.empty() && to_delete.empty(); }
};

// By virtual host, without the migration's own.
[[nodiscard]] std::map<std::string, vhost_policies> user_policies_of(const snapshot& broker);
// The queues that are movable on both brokers.
[[nodiscard]] std::set<object_name> linked_queues(const vhost_names& vhosts, const snapshot& source,
                                                  const snapshot& target);
[[nodiscard]] policy_changes policies_to_link(const vhost_names& vhosts, const snapshot& source,
                                              const snapshot& target);
// Apply these after the upstream is deleted.
[[nodiscard]] policy_changes policies_to_unlink(const vhost_names& vhosts, const snapshot& target);
// Returns false, and changes nothing, if the policy does not name the set `from`.
bool replace_upstream_set(json::value& policy, std::string_view from, std::string_view to);

[[nodiscard]] json::object upstream_parameter(const source_address& source, const std::string& vhost);
[[nodiscard]] json::object other_upstreams_parameter(const std::string& vhost, const snapshot& target);
[[nodiscard]] object_name shovel_name_of(const object_name& queue);
[[nodiscard]] json::object shovel_parameter(const source_address& source, const object_name& queue);

}  // namespace posthorn::migration
