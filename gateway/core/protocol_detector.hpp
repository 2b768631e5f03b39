// A client that has just connected, until it is known which protocol it speaks.
//
//   recognising --PROXY header, of a trusted proxy--> recognising --ClientHello--> greeting --> recognising, within TLS
//        |                                                 |                                          |
//        +--a protocol, HTTP or what is unknown------------+------------------------------------------+--> passed on
//   An HTTP request for a protocol's `ws_path` is read to its end, and may upgrade the client to a WebSocket.
//   From everywhere, a lost socket, what cannot be served, or a handshake that takes too long leads to gone.
//
// Owns      the client's transport, until it passes it on: to a connection, or to the HTTP door.
// Threads   one I/O thread's.
// Limits    at most 64 KiB are read before it is known what they are; all of it within `handshake_timeout`, of which
//           the connection gets what is left for its login.
#pragma once

#include "gateway/core/connection.hpp"
#include "gateway/core/first_octets.hpp"
#include "gateway/listener_names.hpp"
#include "net/http/websocket_upgrade.hpp"
#include "net/network.hpp"
#include "net/transport.hpp"

#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace posthorn::gateway {

// What a listener accepts.
struct listener_role {
  served_protocol* only = nullptr;  // null on a shared port
  bool is_websocket = false, tls_only = false;
  std::optional<std::uint16_t> endpoint_index{};  // in `protocol_entry::endpoints`

  // The section of the settings that has the listener: "amqp", "mqtt", "web_stomp".
  [[nodiscard]] std::string section() const {
    return only == nullptr ? "amqp" : settings_section(only->traits.name, is_websocket);
  }
};

class protocol_detector : public std::enable_shared_from_this<protocol_detector> {
public:
  using socket = boost::asio::ip::tcp::socket;

  // `ending` is called once, on the I/O thread: with a client, or with nothing when it is gone or speaks HTTP.
  using ending = std::function<void(protocol_detector&, std::optional<accepted_client>)>;

  protocol_detector(server_context& server, io_worker& worker, socket from, listener_role role,
                    ending on_end);
  ~protocol_detector();

  void start();
  // The node stops.
  void abandon();

private:
  // Runs one event. An exception closes the socket.
  void guarded(const std::function<void()>& work);
  void wait_to_read();
  void on_readable(const boost::system::error_code& failed);
  void look();
  void on_proxy_header();
  void begin_tls();
  void on_greeted(const boost::system::error_code& failed);
  void pass_to_http();
  void on_http();
  [[nodiscard]] bool is_offered(const served_protocol& one, bool over_websocket) const;
  // Returns true if a client of another host may not log in on this connection.
  [[nodiscard]] bool needs_tls_from_other_hosts() const;
  // Returns false if no protocol takes the request.
  bool upgrade(const http::websocket_upgrade& request, std::size_t head_size);
  void refuse_request(std::string_view status, const std::string& why);
  void pass_on(served_protocol& to);
  // Ends it, with a line in the log. Clients that only look whether the port is open are logged as `debug`.
  void refuse(node_context::severity level, const std::string& why);
  void end(std::optional<accepted_client> becomes = std::nullopt);
  void log(node_context::severity level, const std::string& text) const;

  server_context& server_;
  io_worker& worker_;
  net::transport bytes_;
  boost::asio::steady_timer timer_;
  const std::chrono::steady_clock::time_point deadline_;
  const listener_role role_;
  ending on_end_;

  amqp091::ip_address neighbour_;  // the other end of the socket: the client, or its proxy
  client_address from_;
  std::string octets_;
  std::size_t searched_ = 0;  // The end of an HTTP head does not start before this offset.
  bool is_proxied_ = false;
};

}  // namespace posthorn::gateway
