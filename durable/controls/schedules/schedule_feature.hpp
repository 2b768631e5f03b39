// The control calls, metrics and problems of schedules (docs/services/schedules.md).
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::scheduling {

[[nodiscard]] control::builtin_feature schedule_feature();

}  // namespace posthorn::scheduling
