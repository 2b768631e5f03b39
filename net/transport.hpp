// The bytes of a connection: a socket, with TLS between it and the connection or without.
//
// Without TLS, calls go straight to the socket, behind one branch that always goes the same way: nothing is virtual and nothing
// is copied.
//
// Owns      the socket, which does not block, and the session.
// Threads   its connection's.
#pragma once

#include "net/tls.hpp"

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/buffer.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>

#include <poll.h>
#include <unistd.h>

#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::net {

class transport {
public:
  using socket = boost::asio::ip::tcp::socket;

  explicit transport(socket plain) : socket_{std::move(plain)} {
    boost::system::error_code ignored;  // whoever reads or writes finds out what is wrong with it
    socket_.non_blocking(true, ignored);
    socket_.set_option(boost::asio::ip::tcp::no_delay{true}, ignored);
  }

  // --- the handshake ---

  // `first`: what was read of it before, in which the client's side of the handshake begins.
  void begin_tls(std::shared_ptr<const tls_context> context, std::string first) {
    tls_ = std::make_unique<tls_session>(std::move(context), socket_.native_handle(), std::move(first));
  }

  // Calls the handler with nothing when the handshake is done, at once or later; with an error, when there will be none, for
  // which `tls_failure` may have a reason. The handler keeps the transport's owner alive.
  template <class Handler>
  void greet(Handler handler) {
    const auto step = tls_->handshake();
    if (step == tls_session::step::done) return handler(boost::system::error_code{});
    if (step == tls_session::step::failed) {
      return handler(boost::system::error_code{boost::asio::error::connection_aborted});
    }
    socket_.async_wait(step == tls_session::step::wants_read ? socket::wait_read : socket::wait_write,
                       [this, then = std::move(handler)](const boost::system::error_code& failed) mutable {
                         if (failed) return then(failed);
                         greet(std::move(then));
                       });
  }

  // Answers a ClientHello where nobody speaks TLS: fatal, handshake_failure. The client's library reports that as an error.
  void refuse_tls() {
    constexpr std::string_view alert{"\x15\x03\x03\x00\x02\x02\x28", 7};
    boost::system::error_code ignored;
    socket_.write_some(boost::asio::buffer(alert.data(), alert.size()), ignored);
  }

  // The client's fault in the handshake; empty if it is merely gone.
  [[nodiscard]] std::string tls_failure() const { return tls_ != nullptr ? tls_->failure() : std::string{}; }

  // --- reading and writing ---

  std::size_t read_some(std::span<std::byte> into, boost::system::error_code& failed) {
    if (tls_ == nullptr) [[likely]]
      return socket_.read_some(boost::asio::buffer(into.data(), into.size()), failed);
    return tls_->read_some(into, failed);
  }

  // After `would_block` the same octets are to be written again, and may be followed by more.
  std::size_t write_some(std::span<const char> from, boost::system::error_code& failed) {
    if (tls_ == nullptr) [[likely]]
      return socket_.write_some(boost::asio::buffer(from.data(), from.size()), failed);
    return tls_->write_some(from, failed);
  }

  // Calls the handler with an error_code when `read_some` is worth a try.
  template <class Handler>
  void wait_to_read(Handler&& handler) {
    if (tls_ != nullptr) [[unlikely]] {
      if (tls_->has_more()) {
        boost::asio::post(socket_.get_executor(), [then = std::forward<Handler>(handler)]() mutable {
          then(boost::system::error_code{});
        });
        return;
      }
      if (tls_->read_waits_to_write()) {
        socket_.async_wait(socket::wait_write, std::forward<Handler>(handler));
        return;
      }
    }
    socket_.async_wait(socket::wait_read, std::forward<Handler>(handler));
  }

  // The same for `write_some`.
  template <class Handler>
  void wait_to_write(Handler&& handler) {
    const bool reads = tls_ != nullptr && tls_->write_waits_to_read();
    socket_.async_wait(reads ? socket::wait_read : socket::wait_write, std::forward<Handler>(handler));
  }

  // --- the end ---

  // Tells the client that no more comes. What it sends can still be read, if only to be thrown away.
  void finish_sending() {
    boost::system::error_code ignored;
    if (tls_ != nullptr) tls_->send_close_notify();
    tls_.reset();
    socket_.shutdown(socket::shutdown_send, ignored);
  }

  // Reads what comes, encrypted or not, for nobody to look at; `read_some` cannot be used any more after it.
  std::size_t discard_some(std::span<std::byte> into, boost::system::error_code& failed) {
    return socket_.read_some(boost::asio::buffer(into.data(), into.size()), failed);
  }

  // Calls the handler with an error_code when `discard_some` is worth a try.
  template <class Handler>
  void wait_to_discard(Handler&& handler) {
    socket_.async_wait(socket::wait_read, std::forward<Handler>(handler));
  }

  // Whoever waits is called with an error.
  void close() {
    boost::system::error_code ignored;
    if (tls_ != nullptr) {
      if (socket_.is_open()) tls_->send_close_notify();
      tls_->forget_socket();
    }
    socket_.shutdown(socket::shutdown_both, ignored);
    socket_.close(ignored);
  }

  // --- what it is ---

  // Address and port of this side; none, if the socket is broken.
  [[nodiscard]] boost::asio::ip::tcp::endpoint local_endpoint() const {
    boost::system::error_code ignored;
    return socket_.local_endpoint(ignored);
  }
  [[nodiscard]] bool is_open() const { return socket_.is_open(); }
  // Returns true if the socket is closed or broken, or the peer has closed its sending half. Reads nothing.
  [[nodiscard]] bool has_hung_up() {
    pollfd asked{socket_.native_handle(), POLLRDHUP, 0};
    return !socket_.is_open() || ::poll(&asked, 1, 0) > 0;
  }
  [[nodiscard]] bool is_encrypted() const noexcept { return tls_ != nullptr; }
  // "TLSv1.3, TLS_AES_256_GCM_SHA384"; empty without TLS.
  [[nodiscard]] std::string tls_description() const {
    return tls_ != nullptr ? tls_->description() : std::string{};
  }
  // The user that the client's verified certificate names; empty when there is none.
  [[nodiscard]] std::string user() const { return tls_ != nullptr ? tls_->user() : std::string{}; }
  [[nodiscard]] std::string certificate_name(tls_login part) const {
    return tls_ != nullptr ? tls_->certificate_name(part) : std::string{};
  }
  [[nodiscard]] boost::asio::any_io_executor get_executor() { return socket_.get_executor(); }
  [[nodiscard]] socket::endpoint_type remote(boost::system::error_code& failed) const {
    return socket_.remote_endpoint(failed);
  }

  // The socket of a client without TLS.
  [[nodiscard]] socket release_plain() && { return std::move(socket_); }

  // Moves to another io_context, while nobody waits. On an error, the socket is closed.
  boost::system::error_code move_to(const boost::asio::any_io_executor& executor) {
    boost::system::error_code failed;
    const auto local = socket_.local_endpoint(failed);
    if (failed) return failed;
    const auto descriptor = socket_.release(failed);
    if (failed) return failed;
    socket moved{executor};
    moved.assign(local.protocol(), descriptor, failed);
    if (failed) {
      if (tls_ != nullptr) tls_->forget_socket();
      ::close(descriptor);
      return failed;
    }
    moved.non_blocking(true, failed);
    socket_ = std::move(moved);
    return failed;
  }

private:
  socket socket_;
  std::unique_ptr<tls_session> tls_;  // goes first: it uses the socket
};

}  // namespace posthorn::net
