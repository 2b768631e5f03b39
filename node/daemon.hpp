// The command line of posthornd.
#pragma once

#include "node/run.hpp"

namespace posthorn {

// Returns what the process is to end with. The faults and the addition are for test programs; posthornd itself has none.
[[nodiscard]] int run_daemon(int argc, const char* const* argv, const fault_plan& faults,
                             const node_addition& add = {});

}  // namespace posthorn
