// Where a server listens, which protocols it serves, and the limits that they share.
//
// Threads   plain values.
#pragma once

#include "base/secret.hpp"
#include "gateway/core/listeners.hpp"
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

// Takes over a client that turned out to speak HTTP: its socket, the bytes that were read of it, and its address (the
// client's own, if it came through a proxy). It is called on an I/O thread, and must not wait.
// `needs_tls` says that logins from other hosts need TLS on this connection.
using http_handler = std::function<void(boost::asio::ip::tcp::socket from, std::string first,
                                        const boost::asio::ip::address& client, bool needs_tls)>;

// Takes over a client that speaks HTTP within TLS.
using https_handler =
    std::function<void(net::transport from, std::string first, const boost::asio::ip::address& client)>;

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
  std::string anonymous_login_user = "guest";
  secret anonymous_login_pass{std::string{"guest"}};
  // If this is false and there is a certificate, logins from other hosts need TLS on the shared port, except through
  // `proxy_trusted`.
  bool allows_unencrypted_logins = false;
};

}  // namespace posthorn::gateway
