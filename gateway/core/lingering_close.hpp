// The last moments of a connection's socket, after the last frame that means anything was read.
//
// The rest of the output is written, then the sending side is shut, so that the client learns that no more comes. Whatever it
// goes on to send is read and thrown away until it closes its side, too. Closed at once with input unread, the kernel
// would send a reset, which overtakes what the client has not read: its last publishes would fail, and it would not hear
// why the node closes.
//
// Owns      the socket, and itself: the handlers that wait hold it, and nobody else.
// Threads   its worker's.
// Limits    `timeout` for each; `lingering_max` at a time for each worker, beyond which the socket is closed at once, as the
//           connection does not count any more among those that are limited. What is read goes into the worker's chunk.
#pragma once

#include "net/transport.hpp"

#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>

namespace posthorn::gateway {

struct io_worker;

class lingering_close : public std::enable_shared_from_this<lingering_close> {
public:
  static constexpr std::size_t lingering_max = 1024;

  // `rest`, from `sent` on, is output that has not left. Nobody waits on the transport for another connection any more.
  static void begin(io_worker& worker, net::transport line, std::string rest, std::size_t sent,
                    std::chrono::milliseconds timeout);

private:
  lingering_close(io_worker& worker, net::transport line, std::string rest, std::size_t sent);
  void write();
  void read();
  void finish();

  io_worker& worker_;
  net::transport line_;
  std::string rest_;
  std::size_t sent_;
  boost::asio::steady_timer timer_;
  bool is_over_ = false;
};

}  // namespace posthorn::gateway
