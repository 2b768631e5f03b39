// Where a server listens for a protocol, and what it reports about its listeners. posthorn/listen.hpp includes this
// header, so it must not include Asio or CAF.
//
// Threads   plain values.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::gateway {

class protocol_gateway;

enum class listen_mode : std::uint8_t {
  none,
  automatic,  // Opens `port` on loopback if the shared port is 5672 and `port` is free.
  fixed,      // Opens `host` and `port`, or the server does not start.
  shared,     // Opens nothing. The shared ports serve the protocol to every client.
};

struct listen_address {
  listen_mode mode = listen_mode::none;
  std::string host = "*";  // "*": all addresses, IPv6 and IPv4
  std::uint16_t port = 0;  // 0: any free one
};

// A protocol and its listeners. The shared port also serves it to the clients that `listen` is open to: nobody with `none`,
// and only this machine with `automatic` or a loopback address. `web_listen` decides the same for WebSocket.
struct protocol_entry {
  std::shared_ptr<protocol_gateway> gateway{};
  listen_address listen{}, tls_listen{};
  listen_address web_listen{}, web_tls_listen{};
  std::string ws_path = "/ws";
  std::vector<std::string> allow_origins{};  // Empty or "*": pages of any origin may connect.
  std::uint64_t connection_max = 0;          // Of this protocol on this node; 0: no limit.
  // Further listeners, which the protocol tells apart by `connection::endpoint_index`.
  std::vector<listen_address> endpoints{};
};

// The number of connections and channels that are open now.
struct server_counts {
  std::uint64_t connections = 0;  // that are logged in or about to
  std::uint64_t channels = 0;     // of all of them
  std::uint64_t turns_cut = 0;    // since the start: how often one had to let others go first
};

// A listener that is open.
struct listener_report {
  std::string protocol;       // "amqp091", "amqp10", "mqtt", "stomp", "kafka" or "zmtp"
  bool is_websocket = false;  // It serves the protocol over WebSocket.
  bool is_tls = false;        // It requires TLS.
  std::string host;           // as configured
  std::uint16_t port = 0;     // never 0
};

}  // namespace posthorn::gateway
