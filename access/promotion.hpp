// Decides whether a replicated queue continues from one replica when a majority of its replicas is
// unavailable (ADR 22).
//
// Threads   plain functions.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <chrono>
#include <optional>

namespace posthorn {

// Returns true if a policy definition has `ha-promote-on` or `ha-promote-on-failure` set to "always".
[[nodiscard]] bool promotes_always(const field_table& definition);

// How long the queue waits for its majority; nullopt if it waits forever.
[[nodiscard]] std::optional<std::chrono::milliseconds> promotion_delay(const queue_definition& queue,
                                                                       const vhost_policies& policies);

}  // namespace posthorn
