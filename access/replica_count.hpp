// Computes how many replicas a queue in a cluster should have, from its type, its arguments and the policies.
//
// Threads   plain functions.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <optional>

namespace posthorn {

inline constexpr unsigned on_all_nodes = 0;
inline constexpr unsigned usual_replica_count = 3;

// Returns an odd number or `on_all_nodes`; nullopt if neither its type nor a policy replicates the queue.
[[nodiscard]] std::optional<unsigned> replica_count(const queue_definition& queue,
                                                    const vhost_policies& policies);

// Returns the number for a durable classic queue that is neither exclusive nor auto-delete, unless a policy sets
// `ha-mode` for it. Returns nullopt for all other queues.
[[nodiscard]] std::optional<unsigned> default_replica_count(const queue_definition& queue,
                                                            const vhost_policies& policies);

// Rejects an inconsistent pair of `ha-mode` and `ha-params`, with an error that says what is valid. Such a
// pair has no effect.
[[nodiscard]] result<void> check_ha_keys(const field_table& definition);

// A cluster validates these two keys more strictly than a standalone node, and has different warnings for
// them.
[[nodiscard]] result<checked_policy> checked_for_cluster(checked_policy checked);

}  // namespace posthorn
