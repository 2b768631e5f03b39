// The settings of the AMQP 1.0 gateway. Listeners are configured elsewhere.
#pragma once

#include <chrono>
#include <cstdint>

namespace posthorn::amqp10 {

struct settings {
  // These three are shared with AMQP 0-9-1.
  bool speaks_as_rabbitmq = true;
  std::chrono::seconds heartbeat{60};  // A client that is silent this long is disconnected; 0: never.
  std::uint32_t frame_max = 131072;    // bytes; 0: the largest that the gateway supports

  std::uint16_t session_max_per_connection = 1024;  // at least 1
  std::uint32_t link_max_per_session = 256;         // at least 1
};

}  // namespace posthorn::amqp10
