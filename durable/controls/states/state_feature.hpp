// The control operations on the stored states of actors. docs/services/stored-state.md describes them.
//
//   actors.list, actors.count                                       read lists and indexes
//   actors.export, actors.import, actors.migrate, actors.republish  work page by page
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::states {

[[nodiscard]] control::builtin_feature state_feature();

}  // namespace posthorn::states
