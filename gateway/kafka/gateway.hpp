// Kafka's protocol on the shared server (docs/broker/kafka.md). Without a listener, the gateway only serves the requests that
// other nodes forward.
#pragma once

#include "gateway/kafka/settings.hpp"

#include <memory>

namespace posthorn::gateway {
class protocol_gateway;
}

namespace posthorn::kafka {

[[nodiscard]] std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config);

}  // namespace posthorn::kafka
