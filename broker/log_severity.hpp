// The levels of a node's log.
#pragma once

#include <cstdint>

namespace posthorn {

// The level of a log line. `node_context::severity` is the same type.
enum class log_severity : std::uint8_t { debug, info, warning, error };

}  // namespace posthorn
