// Computes how many replicas a queue in a cluster should have, from its type, its arguments and the policies.
//
// Threads   plain functions.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <optional>

namespace posthorn {

inline constexpr unsigned on_all_nodes = 0;

// Returns an odd number or `on_all_nodes`; nullopt if the queue is not replicated.
[[nodiscard]] std::optional<unsigned> replica_count(const queue_definition& queue,
                                                    const vhost_policies& policies);

// Rejects an inconsistent pair of `ha-mode` and `ha-params`, with an error that says what is valid. Such a
// pair replicates nothing.
[[nodiscard]] result<void> check_ha_keys(const field_table& definition);

// A cluster validates these two keys more strictly than a standalone node, and has different warnings for
// them.
[[nodiscard]] result<checked_policy> checked_for_cluster(checked_policy checked);

}  // namespace posthorn
