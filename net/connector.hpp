// Opens a TCP connection to a host that may have several addresses, as RFC 8305 describes. The next address is
// tried when an attempt fails or has taken 250 ms. Earlier attempts continue, and the first connection wins.
//
// Threads   a connector belongs to the thread of its `io_context`. Each name lookup has a thread of its own,
//           so a slow lookup delays neither another connector nor a cancellation.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/system/result.hpp>

#include <chrono>
#include <functional>
#include <memory>
#include <string>

namespace posthorn::net {

struct connect_failure {
  boost::system::error_code code{};
  bool is_lookup = false;  // the host's name was not resolved
};

class connector {
public:
  // The socket has TCP_NODELAY and FD_CLOEXEC.
  using outcome = boost::system::result<boost::asio::ip::tcp::socket, connect_failure>;
  using handler = std::function<void(outcome)>;

  // `on_done` is called once by `io`, and may destroy the connector. There is no timeout.
  // The attempts begin with the address at `first_address`, modulo the number of addresses.
  connector(boost::asio::io_context& io, const std::string& host, const std::string& port, handler on_done,
            std::size_t first_address = 0);
  // Cancels all attempts, and drops `on_done` without calling it. `io` must still exist.
  ~connector();
  connector(const connector&) = delete;
  connector& operator=(const connector&) = delete;

  [[nodiscard]] bool is_resolving() const noexcept;

private:
  class attempts;
  std::shared_ptr<attempts> attempts_;
};

struct connect_limits {
  std::chrono::steady_clock::duration timeout{};
  std::function<bool()> is_cancelled{};  // is polled
  bool includes_lookup = true;           // false: the timeout begins when the name is resolved
  std::size_t first_address = 0;         // see `connector`
};

// Runs a connector on this thread, which must not be an actor's or I/O thread. Returns a blocking socket that
// the caller owns. The limits end it with `timed_out` or `operation_aborted`.
[[nodiscard]] boost::system::result<int, connect_failure> connect_blocking(const std::string& host,
                                                                           const std::string& port,
                                                                           const connect_limits& limits);

}  // namespace posthorn::net
