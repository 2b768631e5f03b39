// STOMP 1.0 to 1.2 as a protocol of the shared server (docs/broker/stomp.md).
#pragma once

#include "gateway/stomp/settings.hpp"

#include <memory>

namespace posthorn::gateway {
class protocol_gateway;
}

namespace posthorn::stomp {

[[nodiscard]] std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config);

}  // namespace posthorn::stomp
