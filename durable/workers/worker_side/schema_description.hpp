// Describes compiled Cap'n Proto structs in the form that access/service_schemas.hpp loads.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <capnp/schema.h>
#include <boost/json/object.hpp>

#include <span>

namespace posthorn::workers {

// The result also has the structs and enums that their fields refer to.
[[nodiscard]] result<boost::json::object> describe_schemas(std::span<const capnp::StructSchema> roots);

}  // namespace posthorn::workers
