// AMQP 1.0 as a protocol of the shared server (docs/broker/amqp10.md).
#pragma once

#include "gateway/amqp10/settings.hpp"

#include <memory>

namespace posthorn::gateway {
class protocol_gateway;
}

namespace posthorn::amqp10 {

[[nodiscard]] std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config);

}  // namespace posthorn::amqp10
