// The settings of the MQTT gateway, without its listeners. docs/broker/mqtt.md explains them.
#pragma once

#include "net/tls.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace posthorn::mqtt {

// What MQTT clients may do. The names are those of the section `mqtt` in the settings file.
struct settings {
  std::string vhost = "/";                 // for clients that name none
  std::string exchange = "amq.topic";      // a topic exchange, the same on all nodes
  bool allow_anonymous = true;             // from loopback only
  bool disconnect_on_unauthorized = true;  // otherwise, the packet gets an error code
  bool ssl_cert_login = false;             // A client without a user name logs in by its certificate.
  std::optional<net::tls_login>
      ssl_cert_client_id_from{};  // The client id must equal this part of the certificate.
  std::uint32_t max_session_expiry_interval_seconds = UINT32_MAX;         // UINT32_MAX: no limit
  std::uint32_t max_packet_size_authenticated = std::uint32_t{16} << 20;  // bytes
  std::uint16_t topic_alias_maximum = 16;                                 // in each direction
  std::uint32_t mailbox_soft_limit = 200;  // QoS 0 messages that wait for a congested socket
  std::uint16_t prefetch = 100;  // unacknowledged messages to one client; values above 1,000 count as 1,000
  std::uint16_t receive_maximum = 1024;      // unacknowledged messages from one client
  std::uint16_t max_keepalive = 0;           // seconds; 0: no limit
  std::uint32_t max_subscriptions = 10'000;  // per session
  std::uint64_t max_retained = 1'000'000;    // per virtual host
};

}  // namespace posthorn::mqtt
