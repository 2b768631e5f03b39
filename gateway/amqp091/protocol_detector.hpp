// A client that has just connected, until it is known which protocol it speaks.
//
//   recognising --PROXY header, of a trusted proxy--> recognising --ClientHello--> greeting --> recognising, within TLS
//        |                                                 |                                          |
//        +--AMQP, HTTP or what is unknown------------------+------------------------------------------+--> passed on
//   From everywhere, a lost socket, what cannot be served, or a handshake that takes too long leads to gone.
//
// Owns      the client's transport, until it passes it on: to a connection, or to the HTTP door.
// Threads   one I/O thread's.
// Limits    at most `octets_max` are read before it is known what they are; all of it within `handshake_timeout`, of which
//           the connection gets what is left for its login.
#pragma once

#include "gateway/amqp091/server_context.hpp"
#include "gateway/core/first_octets.hpp"
#include "net/network.hpp"
#include "net/transport.hpp"

#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <string>

namespace posthorn::amqp091 {

class protocol_detector : public std::enable_shared_from_this<protocol_detector> {
public:
  using socket = boost::asio::ip::tcp::socket;

  // `ending` is called once, on the I/O thread: with an AMQP client, or with nothing when it is gone or speaks HTTP.
  struct amqp_client {
    net::transport bytes;
    client_address from;
    std::string first;  // octets
    std::chrono::steady_clock::time_point deadline;
  };
  using ending = std::function<void(protocol_detector&, std::optional<amqp_client>)>;

  // `tls_only`: it came to the port of TLS.
  protocol_detector(server_context& server, io_worker& worker, socket from, bool tls_only, ending on_end);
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
  void pass_on();
  // Ends it, with a line in the log. Clients that only look whether the port is open are logged as `debug`.
  void refuse(node_context::severity level, const std::string& why);
  void end(std::optional<amqp_client> becomes = std::nullopt);
  void log(node_context::severity level, const std::string& text) const;

  server_context& server_;
  io_worker& worker_;
  net::transport bytes_;
  boost::asio::steady_timer timer_;
  const std::chrono::steady_clock::time_point deadline_;
  const bool tls_only_;
  ending on_end_;

  ip_address neighbour_;  // the other end of the socket: the client, or its proxy
  client_address from_;
  std::string octets_;
  bool is_proxied_ = false;
};

}  // namespace posthorn::amqp091
