// Serves the requests that RabbitMQ's AMQP 1.0 clients send to /management, with the user's permissions [amqp10 10].
//
// Threads   the connection's. The session is open, and the caller has asked `broker_session::waits_for_lease`.
#pragma once

#include "gateway/amqp10/terminus.hpp"
#include "gateway/core/connection.hpp"
#include "mailbox/message/amqp10_sections.hpp"

namespace posthorn::amqp10 {

struct management_response {
  std::string payload;                    // an encoded message
  std::optional<terminus_error> fatal{};  // If set, the connection closes with this error instead.
};

// Keeps no view into `request`. `then` runs in a later event, unless the connection is closing.
void serve_management(gateway::connection& client, const message_sections& request,
                      std::function<void(management_response)> then);

}  // namespace posthorn::amqp10
