// The node's own durable actors store data of all virtual hosts, so a permission in "/" must not open them. Only an
// administrator may name them. Lists leave them out unless the prefix names them (management/local/led_actors.hpp).
#pragma once

#include "management/api/core/call.hpp"

#include <optional>
#include <string_view>

namespace posthorn::http {

inline constexpr std::string_view internal_access_refused =
    "not allowed: the node's internal actors need the tag administrator";

// Returns true for the supervisor of such actors in the actor tree, and for the paths below it.
[[nodiscard]] bool is_internal_path(std::string_view path);

// `name` is that of a kind, an actor or a queue. Returns nullopt unless it is internal and the user is not an administrator.
[[nodiscard]] std::optional<response> refusal_of_internal(const call& asked, std::string_view name);
// Checks the names in the request's path and query. A handler checks those in the body.
[[nodiscard]] std::optional<response> refusal_of_internal(const call& asked);

}  // namespace posthorn::http
