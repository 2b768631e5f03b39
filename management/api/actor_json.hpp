// An actor in JSON: as /api/actors/show tells it, and live pictures. docs/supervision.md has the fields.
//
// Threads   pure functions.
#pragma once

#include "management/views/actor_tree_view.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

// The same keys for every actor; what it does not have is null.
[[nodiscard]] boost::json::object actor_as_json(const actor_summary& actor);

}  // namespace posthorn::http
