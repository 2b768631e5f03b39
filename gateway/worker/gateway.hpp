// The worker protocol as a protocol of the shared server (docs/internals/worker-protocol.md).
#pragma once

#include "gateway/worker/settings.hpp"

#include <memory>

namespace posthorn::gateway {
class protocol_gateway;
}

namespace posthorn::worker_gateway {

[[nodiscard]] std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config);

}  // namespace posthorn::worker_gateway
