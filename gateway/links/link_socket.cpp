#include "gateway/links/link_socket.hpp"

#include "base/readable_text.hpp"
#include "net/http/authorization.hpp"
#include "net/tls_client.hpp"

#include <sys/socket.h>
#include <boost/asio/write.hpp>

#include <filesystem>

namespace posthorn::gateway {

using boost::asio::ip::tcp;
namespace ssl = boost::asio::ssl;

link_socket::completion link_socket::then(const char* what, std::function<void(std::size_t)> work) {
  return [this, alive = shared_from_this(), what, work = std::move(work)](const error_code& failed,
                                                                          std::size_t size) {
    const auto event = [&] {
      if (!failed) return work(size);
      auto reason = failed == boost::asio::error::eof ? "the peer closed it" : failed.message();
      if (tls_ && !is_connected_ && client_->uri().verifies_peer) {
        if (const auto verdict = SSL_get_verify_result(tls_->native_handle()); verdict != X509_V_OK)
          reason = std::string{"its certificate is not accepted ("} + X509_verify_cert_error_string(verdict) +
                   "): name its CA with ?cacertfile=FILE, and use a host name that it lists";
      }
      shut();
      client_->fail(std::string{what} + ": " + reason);
    };
    if (const auto run = run_) return run(event);
    try {
      if (is_connected_) event();
      pump(true);
    } catch (const link_failure&) {
      shut();
    }
  };
}

void link_socket::connect() {
  const auto& uri = client_->uri();
  if (uri.is_tls) prepare_tls();
  connector_.emplace(io_, uri.host, std::to_string(uri.port), [this](net::connector::outcome connected) {
    if (connected) socket_ = std::move(*connected);
    const auto failure = connected.error();
    const auto done = then(failure.is_lookup ? "cannot resolve its name" : "cannot connect",
                           [this](std::size_t) { on_connected(); });
    done(failure.code, 0);
  });
}

void link_socket::connect_in_process(const std::function<void(int)>& serve) {
  std::array<int, 2> pair{};
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair.data()) != 0)
    client_->fail("cannot connect: " + std::generic_category().message(errno));
  socket_.assign(tcp::v4(), pair[0]);
  serve(pair[1]);
  is_connected_ = true;
}

// The files are read for each connection, so renewed certificates need no restart.
void link_socket::prepare_tls() {
  const auto& uri = client_->uri();
  const auto& key_file = uri.key_file.empty() ? uri.certificate_file : uri.key_file;
  // In the order of `net::tls_file`.
  const std::array files{std::pair{"cacertfile", uri.ca_file}, std::pair{"certfile", uri.certificate_file},
                         std::pair{"keyfile", key_file}};
  const auto reject = [this](const auto& file) {
    client_->fail(std::string{"cannot use "} + file.first + ' ' + in_quotes(file.second) +
                  ": it must be a PEM file without a passphrase that every node can read");
  };
  // Reading a pipe would block all links.
  for (const auto& file : files) {
    std::error_code ignored;
    if (!file.second.empty() && !std::filesystem::is_regular_file(file.second, ignored)) reject(file);
  }
  auto loaded = net::load_tls_client({.ca = uri.ca_file,
                                      .certificate = uri.certificate_file,
                                      .key = uri.certificate_file.empty() ? "" : key_file,
                                      .verifies_peer = uri.verifies_peer,
                                      .needs_root_ca = true,
                                      .allows_renegotiation = true});
  if (!loaded) return reject(files.at(static_cast<std::size_t>(loaded.error().file)));
  ssl::context context{loaded->release()};

  // The session keeps OpenSSL's context alive.
  auto* const session = tls_.emplace(socket_, context).native_handle();
  const auto& name = uri.server_name.empty() ? uri.host : uri.server_name;
  if (!net::expect_tls_host(session, name)) client_->fail("TLS cannot use the host name " + in_quotes(name));
}

void link_socket::on_connected() {
  is_connected_ = !tls_;
  if (!tls_) return;
  tls_->async_handshake(ssl::stream_base::client,
                        [done = then("the TLS handshake failed", [this](std::size_t) {
                           is_connected_ = true;
                         })](const error_code& failed) { done(failed, 0); });
}

void link_socket::step(std::int64_t now, bool may_read) {
  if (checks_address_ && is_connected_) check_address();
  check_timeouts(now, may_read);
  if (!client_->out().empty() || !writing_.empty()) sent_at_ = now;
  pump(may_read);
}

void link_socket::check_address() {
  error_code failed;
  const bool is_local =
      client_->uri().is_local() || http::is_loopback(socket_.local_endpoint(failed).address());
  checks_address_ = false;
  if (!is_local && !failed) return;
  shut();
  client_->fail(
      "only an administrator's link may log in as guest or anonymously on this machine: name another user in "
      "the URI");
}

void link_socket::check_timeouts(std::int64_t now, bool may_read) {
  constexpr std::int64_t reply_timeout = 60'000;
  const auto& uri = client_->uri();
  if (started_at_ == 0) started_at_ = received_at_ = replied_at_ = now;
  if (std::exchange(has_received_, false) || !may_read) received_at_ = now;
  const bool awaits_reply = may_read && client_->blocked_by().empty() && client_->awaits_reply();
  if (std::exchange(reply_count_, client_->reply_count()) != client_->reply_count() || !awaits_reply)
    replied_at_ = now;
  if (now - replied_at_ > reply_timeout) client_->fail("a request timed out after 60 s");
  if (!client_->is_open()) {
    if (now - started_at_ > uri.connection_timeout.count())
      client_->fail("cannot connect: timed out after " + std::to_string(uri.connection_timeout.count()) +
                    " ms");
    return;
  }
  const auto heartbeat = std::chrono::milliseconds{uri.heartbeat}.count();
  if (heartbeat != 0 && now - received_at_ > 2 * heartbeat)
    client_->fail("no heartbeat was received for two intervals");
  client_->keep_alive(std::chrono::milliseconds{now - sent_at_});
}

void link_socket::pump(bool may_read) {
  if (!is_connected_) return;
  if (writing_.empty() && !client_->out().empty()) {
    writing_.swap(client_->out());
    auto done = then("the connection was lost", [this](std::size_t) { std::string{}.swap(writing_); });
    const auto buffer = boost::asio::buffer(writing_);
    // Asio would write 64 KiB at a time.
    const auto all = [](const error_code& failed, std::size_t) {
      return failed ? std::size_t{0} : parcel_size_max;
    };
    tls_ ? boost::asio::async_write(*tls_, buffer, all, std::move(done))
         : boost::asio::async_write(socket_, buffer, all, std::move(done));
  }
  if (client_->is_closed()) {
    if (writing_.empty()) shut();
  } else if (may_read && !std::exchange(is_reading_, true)) {
    auto done = then("the connection was lost", [this](std::size_t size) { on_read(size); });
    const auto buffer = boost::asio::buffer(input_) + input_size_;
    tls_ ? tls_->async_read_some(buffer, std::move(done)) : socket_.async_read_some(buffer, std::move(done));
  }
}

// The buffer grows while reads fill it, and beyond `chunk_size` only for a larger frame.
void link_socket::on_read(std::size_t size) {
  constexpr std::size_t chunk_size = std::size_t{512} << 10;
  is_reading_ = false;
  has_received_ = true;
  input_size_ += size;
  const bool was_full = input_size_ == input_.size();
  const auto used = client_->on_input({input_.data(), input_size_});
  input_size_ -= used;
  std::memmove(input_.data(), input_.data() + used, input_size_);
  if (was_full && (used == 0 || input_.size() < chunk_size)) input_.resize(2 * input_.size());
}

void link_socket::close() {
  run_ = nullptr;
  client_->close();
  if (!is_connected_) return shut();
  close_timer_.expires_after(std::chrono::seconds{2});
  close_timer_.async_wait([alive = shared_from_this()](const error_code&) { alive->shut(); });
  pump(true);
}

void link_socket::shut() {
  is_connected_ = false;
  connector_.reset();
  close_timer_.cancel();
  error_code ignored;
  socket_.close(ignored);
}

}  // namespace posthorn::gateway
