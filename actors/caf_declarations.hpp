// Declares the types of CAF that a header names without using them. Unlike <caf/fwd.hpp>, it includes nothing of CAF, so
// posthorn/posthorn.hpp may reach it.
#pragma once

#include <cstdint>

namespace caf {
class actor_system;
}

namespace caf::telemetry {
template <class ValueType>
class counter;
using int_counter = counter<std::int64_t>;
}  // namespace caf::telemetry
