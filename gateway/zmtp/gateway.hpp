// ZMTP, the wire protocol of ZeroMQ, as a protocol of the shared server (docs/broker/zeromq.md).
#pragma once

#include "gateway/zmtp/settings.hpp"

#include <memory>

namespace posthorn::gateway {
class protocol_gateway;
}

namespace posthorn::zmtp {

[[nodiscard]] std::shared_ptr<gateway::protocol_gateway> make_gateway(settings config);

}  // namespace posthorn::zmtp
