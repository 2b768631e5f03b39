// Checks the calls of an activity's queue that wait for a permit, after a loss of data.
#pragma once

#include "durable/turns/wait_checks.hpp"

namespace posthorn {

[[nodiscard]] const wait_checker& call_wait_checker();

}  // namespace posthorn
