// The control operations "limits.put", "pause", "resume", "delete", "get" and "list". Their arguments and results are those
// of the HTTP API (docs/services/call-limits.md).
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::permits {

[[nodiscard]] control::builtin_feature limit_feature();

}  // namespace posthorn::permits
