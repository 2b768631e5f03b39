// The control calls `tokens.create` and `outputs.read`.
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::live {

[[nodiscard]] control::builtin_feature live_feature();

}  // namespace posthorn::live
