// The permission to call an actor, which is also checked before a large body is read.
//
// Threads   any.
#pragma once

#include "management/api/core/call.hpp"

#include <optional>

namespace posthorn::http {

// Returns 403 unless the user may call the actor in the path.
[[nodiscard]] std::optional<response> refusal_to_call(const call& asked);

}  // namespace posthorn::http
