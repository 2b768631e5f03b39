// Where a login comes from. Password checks are slow on purpose, so the node shares them fairly among client addresses and
// skips those whose client has disconnected (broker/auth/password_checker.hpp).
//
// Threads   a plain value. `is_gone` may be called on any thread, and does not block.
#pragma once

#include <functional>
#include <string>

namespace posthorn {

struct login_origin {
  std::string address{};            // The client's address without its port; empty for the node's own work.
  std::function<bool()> is_gone{};  // Returns true once the client has disconnected; null if that is unknown.
};

}  // namespace posthorn
