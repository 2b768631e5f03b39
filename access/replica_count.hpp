// Says how many replicas a queue of a cluster is to have, by its type, its arguments and the policies.
//
// Threads   plain functions.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <optional>

namespace posthorn {

inline constexpr unsigned on_all_nodes = 0;

// Gives an odd number or `on_all_nodes`. Nothing: the queue is not replicated.
[[nodiscard]] std::optional<unsigned> replica_count(const queue_definition& queue,
                                                    const vhost_policies& policies);

// Refuses an `ha-mode` and `ha-params` that make no sense together, and says what would. They replicate nothing.
[[nodiscard]] result<void> check_ha_keys(const field_table& definition);

// A cluster is stricter with these two keys than a node alone, and has other warnings for them.
[[nodiscard]] result<checked_policy> checked_for_cluster(checked_policy checked);

}  // namespace posthorn
