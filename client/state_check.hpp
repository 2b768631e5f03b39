// Runs the code of a kind on an exported state, for the check before a deploy.
//
// Threads   the kind's functions run on the caller's thread.
#pragma once

#include "durable/state/actor_line.hpp"

#include <string>

namespace posthorn {

// Runs the migrations, indexes and lists, and validates the values of the maps. Returns a warning or an
// empty string, or else why the actor would fail.
[[nodiscard]] result<std::string> check_exported_state(const actor_kind& kind, const actor_line& line);

}  // namespace posthorn
