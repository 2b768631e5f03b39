#include "node/admin_socket.hpp"

#include "node/admin_token.hpp"

#include <openssl/crypto.h>
#include <unistd.h>
#include <boost/asio/local/stream_protocol.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <string>
#include <system_error>
#include <utility>

namespace posthorn {

struct admin_socket::state : std::enable_shared_from_this<state> {
  using local = boost::asio::local::stream_protocol;
  using error_code = boost::system::error_code;
  static constexpr std::size_t waiting_max = 64;
  // A process without free descriptors would spin if it accepted again at once.
  static constexpr std::chrono::milliseconds accept_retry_delay{100};

  struct client {
    local::socket socket;
    std::array<char, admin_token::secret_size> secret{};
  };

  state(boost::asio::io_context& context, std::filesystem::path folder, admin_token made)
      : io{context}, directory{std::move(folder)}, token{std::move(made)} {}

  result<void> listen() {
    error_code failed;
    acceptor.open(local{}, failed);
    if (!failed) acceptor.bind(local::endpoint{'\0' + token.socket}, failed);
    if (!failed) acceptor.listen(boost::asio::socket_base::max_listen_connections, failed);
    return failed ? refused("cannot listen on a Unix socket: " + failed.message()) : result<void>{};
  }

  void accept() {
    acceptor.async_accept([self = shared_from_this()](error_code failed, local::socket socket) {
      if (self->is_stopped) return;
      if (!failed) {
        self->read_secret(std::make_shared<client>(client{std::move(socket)}));
        return self->accept();
      }
      self->pause.expires_after(accept_retry_delay);
      self->pause.async_wait([self](error_code aborted) {
        if (!aborted) self->accept();
      });
    });
  }

  void read_secret(const std::shared_ptr<client>& one) {
    if (waiting.size() == waiting_max) close_oldest();
    waiting.push_back(one);
    boost::asio::async_read(one->socket, boost::asio::buffer(one->secret),
                            [self = shared_from_this(), one](error_code failed, std::size_t) {
                              std::erase(self->waiting, one);
                              if (!failed) self->admit(*one);
                            });
  }

  void close_oldest() {
    error_code ignored;
    waiting.front()->socket.close(ignored);
    waiting.pop_front();
  }

  void admit(client& one) {
    const auto has_sent = [&one](const std::string& secret) {
      return CRYPTO_memcmp(one.secret.data(), secret.data(), one.secret.size()) == 0;
    };
    const bool is_run = on_run && has_sent(token.run_secret());
    if (!is_run && !has_sent(token.secret)) return;
    error_code failed;
    const int descriptor = one.socket.release(failed);
    if (failed) return;
    if (is_run) return on_run(descriptor);
    // The server only reads, writes and closes the descriptor, which works for any stream socket.
    boost::asio::ip::tcp::socket stream{io};
    stream.assign(boost::asio::ip::tcp::v4(), descriptor, failed);
    if (failed) {
      ::close(descriptor);
      return;
    }
    server->serve(std::move(stream), {}, boost::asio::ip::address_v4::loopback());
  }

  void close() {
    error_code ignored;
    acceptor.close(ignored);
    pause.cancel();
    while (!waiting.empty()) close_oldest();
  }

  boost::asio::io_context& io;
  const std::filesystem::path directory;
  const admin_token token;
  std::unique_ptr<http::server> server;
  std::function<void(int)> on_run;
  std::atomic<bool> is_stopped = false;

  // After `open`, only the thread of `io` uses these.
  local::acceptor acceptor{io};
  boost::asio::steady_timer pause{io};
  std::deque<std::shared_ptr<client>> waiting;  // the oldest first
};

result<std::unique_ptr<admin_socket>> admin_socket::open(boost::asio::io_context& io, parts with) {
  auto token = new_admin_token();
  if (!token) return token.error();
  for (const bool is_tls : {false, true}) {
    for (const auto& one : is_tls ? with.ports.tls_endpoints() : with.ports.endpoints())
      token->listeners.push_back({one.address().to_string(), one.port(), is_tls});
  }
  auto made = std::make_shared<state>(io, std::move(with.directory), std::move(*token));
  if (const auto listening = made->listen(); !listening) return listening.error();
  if (const auto written = write_admin_token(made->directory, made->token); !written) return written.error();
  const auto as_admin = [handle = std::move(with.handle)](http::request asked, http::responder answer) {
    asked.is_of_directory_admin = true;
    handle(asked, std::move(answer));
  };
  const auto any_size = [](const http::request&, const std::function<void(http::admission)>& answer) {
    answer({.may_be_large = true});
  };
  made->on_run = std::move(with.on_run);
  made->server = http::server::without_port(io, as_admin, std::move(with.limits), any_size);
  boost::asio::post(io, [made] { made->accept(); });
  return std::unique_ptr<admin_socket>{new admin_socket{std::move(made)}};
}

std::unique_ptr<admin_socket> open_admin_socket(boost::asio::io_context& io, admin_socket::parts with,
                                                node_log& log) {
  auto opened = admin_socket::open(io, std::move(with));
  if (opened) return std::move(*opened);
  log.write(log_level::warning,
            "the local admin socket is unavailable, so commands need --user until the next start: " +
                opened.error().text);
  return nullptr;
}

admin_socket::admin_socket(std::shared_ptr<state> shared) : state_{std::move(shared)} {}

admin_socket::~admin_socket() { stop(); }

void admin_socket::stop() {
  if (state_->is_stopped.exchange(true)) return;
  // A node that stop_app has stopped does not lock its directory, so the file may belong to another node.
  if (const auto there = read_admin_token(state_->directory);
      there && there->socket == state_->token.socket) {
    std::error_code ignored;
    std::filesystem::remove(state_->directory / admin_token::file_name, ignored);
  }
  state_->server->stop();
  boost::asio::post(state_->io, [kept = state_] { kept->close(); });
}

}  // namespace posthorn
