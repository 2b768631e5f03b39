// Tells the service manager (systemd, or what speaks its sd_notify protocol) how far the node is.
//
// Threads   any.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string_view>

namespace posthorn {

// Whether the thread waits while the manager has more to read than it takes.
enum class notification : std::uint8_t { waits, may_be_lost };

// "READY=1", "STOPPING=1", "STATUS=…": one datagram to the socket that NOTIFY_SOCKET names. Nothing happens, and
// nothing is wrong, when no service manager asked for it.
result<void> notify_service(std::string_view state, notification how = notification::waits);

}  // namespace posthorn
