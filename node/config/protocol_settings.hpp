// Turns the settings of a node into the MQTT, STOMP and Kafka gateways, with their listeners.
#pragma once

#include "gateway/core/server_settings.hpp"
#include "node/config/settings.hpp"

#include <vector>

namespace posthorn {

[[nodiscard]] std::vector<gateway::protocol_entry> protocols_of(const settings& chosen);

}  // namespace posthorn
