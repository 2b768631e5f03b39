// The socket of one end of a link: connecting, TLS, heartbeats and timeouts around a `link_end`.
//
// Owns      itself while a handler is pending, so that it can finish the closing handshake alone.
// Threads   the link thread. Times are in milliseconds.
#pragma once

#include "gateway/links/link_end.hpp"
#include "net/connector.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl.hpp>
#include <boost/asio/steady_timer.hpp>

namespace posthorn::gateway {

class link_socket : public std::enable_shared_from_this<link_socket> {
public:
  // Runs the work of an event, and catches its exceptions.
  using event_runner = std::function<void(const std::function<void()>&)>;
  link_socket(boost::asio::io_context& io, std::unique_ptr<link_end> speaks, event_runner run)
      : client_{std::move(speaks)}, run_{std::move(run)}, io_{io}, socket_{io}, close_timer_{io} {}

  [[nodiscard]] link_end& client() noexcept { return *client_; }
  // The link fails before it sends anything, if its peer would take it for a local client.
  void forbid_loopback() noexcept { checks_address_ = true; }

  // These throw `link_failure`. `connect_in_process` passes the other end of a socket pair to `serve`.
  void connect();
  void connect_in_process(const std::function<void(int)>& serve);
  // Call this after every event, and several times a second. It writes, reads if `may_read`, and checks the timeouts.
  void step(std::int64_t now, bool may_read);

  // The event runner is not called again.
  void close();

private:
  using error_code = boost::system::error_code;
  using completion = std::function<void(const error_code&, std::size_t)>;

  // Returns the handler of an operation. `what` begins the text of its error.
  completion then(const char* what, std::function<void(std::size_t)> work);
  void prepare_tls();
  void on_connected();
  void check_timeouts(std::int64_t now, bool may_read);
  void check_address();
  void pump(bool may_read);
  void on_read(std::size_t size);
  void shut();

  const std::unique_ptr<link_end> client_;
  event_runner run_;  // Null after `close`.
  boost::asio::io_context& io_;
  std::optional<net::connector> connector_;
  boost::asio::ip::tcp::socket socket_;
  std::optional<boost::asio::ssl::stream<boost::asio::ip::tcp::socket&>> tls_;
  boost::asio::steady_timer close_timer_;
  bool is_connected_ = false, is_reading_ = false, has_received_ = false;
  std::vector<std::byte> input_ = std::vector<std::byte>(4096);
  std::size_t input_size_ = 0;
  bool checks_address_ = false;
  std::string writing_;
  std::uint64_t reply_count_ = 0;
  std::int64_t started_at_ = 0, received_at_ = 0, sent_at_ = 0, replied_at_ = 0;
};

}  // namespace posthorn::gateway
