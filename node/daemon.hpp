// The command line of posthornd, and of each program that calls `posthorn::run`.
#pragma once

#include "node/node_program.hpp"
#include "node/run.hpp"

namespace posthorn {

// Returns the exit code of the process. The faults are for test programs.
[[nodiscard]] int run_program(int argc, const char* const* argv, const node_program& program,
                              const fault_plan& faults = {});

// A test program adds its kinds of actors by this, before the node takes clients.
using node_addition = std::function<result<void>(broker&)>;

// The same for a program without a service: posthornd, or a variant of it for tests.
[[nodiscard]] int run_daemon(int argc, const char* const* argv, const fault_plan& faults,
                             const node_addition& add = {});

}  // namespace posthorn
