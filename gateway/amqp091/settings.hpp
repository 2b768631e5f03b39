// The settings of an AMQP server. posthorn/listen.hpp includes this header, so it must not include Asio or CAF.
#pragma once

#include "gateway/core/listeners.hpp"
#include "net/network.hpp"
#include "net/tls.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::amqp091 {

// Where a server listens, and what it allows its clients. Its port accepts AMQP, TLS if there is a certificate, and the
// PROXY protocol of trusted proxies.
struct listen_settings {
  std::string version{};  // of this program
  // Clients are told that this is RabbitMQ, of the version that it speaks as: some decide by that what they may use.
  bool speaks_as_rabbitmq = true;
  // basic.qos with `global` limits the channel; false: each consumer that comes later, as in RabbitMQ 4.3 [amqp 44].
  bool channel_prefetch = true;
  std::string host = "*";                                    // "*": all addresses, IPv6 and IPv4
  std::uint16_t port = 5672;                                 // 0: any free one
  std::chrono::seconds heartbeat{60};                        // proposed to clients; 0: none
  std::uint16_t channel_max = 2047;                          // for each connection
  std::uint64_t consumer_max = 0;                            // for each channel; 0: no limit
  std::uint32_t frame_max = 131072;                          // bytes, with the frame's header and end
  std::uint64_t message_size_max = std::uint64_t{16} << 20;  // bytes of a body; more closes the channel
  std::uint64_t connection_max = 0;                          // 0: no limit
  std::chrono::milliseconds handshake_timeout{10'000};       // from the connection to the end of the login
  unsigned threads = 0;                                      // 0: one for every two cores
  std::chrono::microseconds turn_max{1000};  // of one connection, while others of its thread wait
  net::tls_settings tls{};                   // without a certificate: none
  std::string tls_host = "*";                // of a further port, on which nothing but TLS is taken
  std::optional<std::uint16_t> tls_port{};   // 0: any free one; nothing: there is none
  std::vector<network> proxy_trusted{};      // whose headers of the PROXY protocol are believed
  std::string closed_because{};              // unless it is empty, every client is refused with this text
  std::vector<gateway::protocol_entry> protocols{};  // served beside AMQP 0-9-1
  std::string anonymous_login_user = "guest";        // for local clients without credentials; empty: none
  std::string anonymous_login_pass = "guest";        // the password of that user

  // With a certificate and the host "*", logins from other hosts need TLS or a trusted proxy, unless this is true.
  bool allows_unencrypted_logins = false;
};

}  // namespace posthorn::amqp091
