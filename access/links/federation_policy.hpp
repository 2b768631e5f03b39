// The policy keys that federate exchanges and queues. A policy has at most one of them.
//
// Threads   pure functions.
#pragma once

#include "access/policy.hpp"

#include <array>

namespace posthorn {

inline constexpr std::string_view upstream_policy_key = "federation-upstream",
                                  upstream_set_policy_key = "federation-upstream-set",
                                  upstream_pattern_policy_key = "federation-upstream-pattern";
inline constexpr std::array federation_policy_keys{upstream_policy_key, upstream_set_policy_key,
                                                   upstream_pattern_policy_key};

[[nodiscard]] bool has_active_federation(const policy& value);
[[nodiscard]] bool has_inactive_federation(const policy& value);
// Moves the key to `policy::unread`, where it has no effect but is still exported.
void deactivate_federation(policy& value);

}  // namespace posthorn
