// The settings of the STOMP gateway. Listeners are configured elsewhere.
#pragma once

#include "base/secret.hpp"

#include <cstdint>
#include <string>

namespace posthorn::stomp {

// Decides the cases in which RabbitMQ and ActiveMQ conflict (docs/broker/stomp.md).
enum class dialect_kind : std::uint8_t { rabbitmq, activemq };

struct settings {
  dialect_kind dialect = dialect_kind::rabbitmq;
  std::string default_vhost = "/";
  // The login of a client that sends none, accepted from loopback only. If empty, the anonymous user applies.
  std::string default_user;
  secret default_pass;
  std::string default_topic_exchange = "amq.topic";
  bool implicit_connect = false;  // a client may begin with another frame than CONNECT
  bool default_nack_requeue = true;
  bool ssl_cert_login = false;
  std::uint64_t max_frame_size = std::uint64_t{4} << 20;  // command, headers and body
  std::uint32_t max_subscriptions = 1000;                 // per connection
  bool ws_binary_frames = false;                          // web_stomp.ws_frame is "binary"
  bool ws_use_http_auth = false;                          // web_stomp.use_http_auth
};

}  // namespace posthorn::stomp
