// Checks the open firings of a schedule after a loss of data. One that never ends would count as an overlap for ever.
#pragma once

#include "durable/turns/wait_checks.hpp"

#include <memory>

namespace posthorn::scheduling {

[[nodiscard]] std::shared_ptr<const wait_checker> make_schedule_waits();

}  // namespace posthorn::scheduling
