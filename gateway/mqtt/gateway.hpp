// MQTT 3.1, 3.1.1 and 5, as a protocol of the shared server. ADR 33 describes its parts.
#pragma once

#include "gateway/mqtt/settings.hpp"

#include <memory>

namespace posthorn::gateway {
class protocol_gateway;
}

namespace posthorn::mqtt {

[[nodiscard]] std::shared_ptr<gateway::protocol_gateway> make_gateway(settings given);

}  // namespace posthorn::mqtt
