// The TCP listener for connections from other nodes. It owns each connection until its handshake is over.
//
// Threads   the cluster's.
#pragma once

#include "cluster/links/connection.hpp"
#include "cluster/links/loop.hpp"
#include "cluster/links/warning_limiter.hpp"

namespace posthorn::cluster::linking {

class link_listener {
public:
  // Beyond this number the oldest handshake is closed, so that idle non-peer clients cannot lock a node out.
  static constexpr std::size_t handshake_count_max = 128;

  link_listener(loop& thread, connection_context& context, logger log)
      : loop_{thread}, context_{context}, complaints_{std::move(log)}, acceptor_{thread.io()} {}

  // Returns the port. It may block on DNS, so call it before the cluster thread starts.
  result<std::uint16_t> listen(const host_and_port& at);
  void pass_time(std::chrono::microseconds passed, std::chrono::microseconds silence_max);
  void close();

private:
  boost::system::error_code bind(const tcp::endpoint& at);
  void accept();
  void admit(tcp::socket socket);

  loop& loop_;
  connection_context& context_;
  warning_limiter complaints_;
  tcp::acceptor acceptor_;
  std::deque<connection_ptr> handshakes_;
};

}  // namespace posthorn::cluster::linking
