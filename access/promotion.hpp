// Says whether a replicated queue chooses to go on from one replica when the majority of its replicas is away (ADR 22).
//
// Threads   plain functions.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <chrono>
#include <optional>

namespace posthorn {

// The definition of a policy has `ha-promote-on` or `ha-promote-on-failure` set to "always".
[[nodiscard]] bool promotes_always(const field_table& definition);

// The queue waits so long for its majority. Nothing: it waits for ever.
[[nodiscard]] std::optional<std::chrono::milliseconds> promotion_delay(const queue_definition& queue,
                                                                       const vhost_policies& policies);

}  // namespace posthorn
