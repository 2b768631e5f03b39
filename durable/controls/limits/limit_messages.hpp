// The name of a call limit's actor, and its messages. Their bodies are JSON.
#pragma once

#include "broker/interfaces/internal_actors.hpp"

#include <string>

namespace posthorn::permits {

// The sender and the correlation id name the call. The first has {"key": TEXT, "lasting": BOOL}, and
// "limit": the call's own name for the limit, percent-encoded, which the offer repeats.
inline constexpr std::string_view wait_type = "wait", leave_type = "leave";
// It has the lists "hold" and "release" of {"number", "holder"}. A hold lasts for its "stop_time" beyond the lease.
// The reply is {"lease": MS, "held": [BOOL]}.
inline constexpr std::string_view renew_type = "renew";
// This query has {"after"?: KEY, "count": NUMBER}.
inline constexpr std::string_view status_type = "status";

// A step may have any name, but an actor may not. This turns a space into '_', and another such byte into "~XX". A second
// call changes nothing.
[[nodiscard]] std::string name_of_limit(std::string_view given);
[[nodiscard]] std::string actor_of_limit(std::string_view name);

}  // namespace posthorn::permits
