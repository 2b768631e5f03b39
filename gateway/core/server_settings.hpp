// Where a server listens, which protocols it serves, and the limits that they share.
//
// Threads   plain values.
#pragma once

#include "net/network.hpp"
#include "net/tls.hpp"
#include "net/transport.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::gateway {

class protocol_gateway;

// Takes over a client that turned out to speak HTTP: its socket, the bytes that were read of it, and its address (the
// client's own, if it came through a proxy). It is called on an I/O thread, and must not wait.
using http_handler = std::function<void(boost::asio::ip::tcp::socket from, std::string first,
                                        const boost::asio::ip::address& client)>;

// Takes over a client that speaks HTTP within TLS.
using https_handler =
    std::function<void(net::transport from, std::string first, const boost::asio::ip::address& client)>;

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

struct server_settings {
  // The listeners of the first entry are the shared ports. That protocol also answers clients that speak nothing known.
  std::vector<protocol_entry> protocols{};
  std::string version{};                                     // of this program
  std::uint64_t message_size_max = std::uint64_t{16} << 20;  // bytes of a body
  std::uint64_t connection_max = 0;                          // of all protocols together; 0: no limit
  std::chrono::milliseconds handshake_timeout{10'000};       // from the connection to the end of the login
  unsigned threads = 0;                                      // 0: one for every two cores
  std::chrono::microseconds turn_max{1000};       // of one connection, while others of its thread wait
  net::tls_settings tls{};                        // without a certificate: none
  std::vector<amqp091::network> proxy_trusted{};  // whose headers of the PROXY protocol are believed
  http_handler on_http{};
  https_handler on_https{};
  https_handler on_token_http{};  // It also gets the clients without TLS.
  std::string closed_because{};   // Unless it is empty, every client is refused with this text.
  // Clients on this machine that give no credentials log in with these. An empty user forbids that.
  std::string anonymous_login_user = "guest", anonymous_login_pass = "guest";
};

}  // namespace posthorn::gateway
