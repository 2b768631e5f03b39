// `posthornd --test-server` runs nodes in virtual time for the tests of an SDK. It reads no settings, opens no port,
// and keeps its data in temporary directories.
#pragma once

#include "node/exit_code.hpp"

namespace posthorn::test_server {

// Answers each frame of standard input with one on standard output, until either is closed.
[[nodiscard]] exit_code serve_standard_streams();

}  // namespace posthorn::test_server
