// The JSON form of an actor, for /api/actors/show and `/live`. docs/reference/supervision.md describes the
// fields.
//
// Threads   pure functions.
#pragma once

#include "management/views/actor_tree_view.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

// Every actor has the same keys; those that do not apply are null.
[[nodiscard]] boost::json::object actor_as_json(const actor_summary& actor);

}  // namespace posthorn::http
