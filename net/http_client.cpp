#include "net/http_client.hpp"

#include "net/connector.hpp"
#include "net/tls_client.hpp"

#include <unistd.h>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include <algorithm>
#include <array>
#include <optional>
#include <stdexcept>

namespace posthorn::net {

namespace {

constexpr std::chrono::milliseconds cancel_check_interval{50};
constexpr std::uint32_t response_header_size_max = 256U << 10U;

// The final response follows an interim one (RFC 9110, 15.2). After 101, the server no longer speaks HTTP.
bool is_interim_status(unsigned status) { return status / 100 == 1 && status != 101; }

std::string serialized(const http_request& request) {
  auto out = request.preface + request.method + ' ' + request.target + " HTTP/1.1\r\n";
  for (const auto& [name, value] : request.headers)
    out.append(name).append(": ").append(value).append("\r\n");
  if (!request.body.empty() || request.method == "POST" || request.method == "PUT")
    out += "Content-Length: " + std::to_string(request.body.size()) + "\r\n";
  return out + "Connection: close\r\n\r\n" + request.body;
}

http_response response_from(boost::beast::http::response<boost::beast::http::string_body>& message) {
  http_response out{message.result_int(), {}, std::move(message.body())};
  for (const auto& field : message) {
    std::string name{field.name_string().data(), field.name_string().size()};
    for (char& c : name) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    out.headers.emplace_back(std::move(name), std::string{field.value().data(), field.value().size()});
  }
  return out;
}

}  // namespace

// Only asynchronous operations can be given up, so each step starts one and runs it to its end. Beast only parses: its
// asynchronous operations would be compiled once with TLS and once without.
class http_client::connection {
public:
  using tcp = boost::asio::ip::tcp;
  using error_code = boost::system::error_code;
  using clock = std::chrono::steady_clock;

  connection(std::chrono::milliseconds timeout, std::function<bool()> is_cancelled)
      : deadline_{clock::now() + timeout}, is_cancelled_{std::move(is_cancelled)} {}

  http_result<void> connect(const std::string& host, const std::string& port) {
    socket_.close(outcome_);
    const auto connected = connect_blocking(host, port, {deadline_ - clock::now(), is_cancelled_});
    if (connected) return adopt(*connected);
    const auto code = connected.error().code;
    if (code == boost::asio::error::operation_aborted || clock::now() >= deadline_)
      return http_failure{http_failure::cause::deadline, boost::asio::error::timed_out};
    return http_failure{http_failure::cause::network, code};
  }

  http_result<void> adopt(int socket) {
    socket_.assign(tcp::v4(), socket, outcome_);
    if (!outcome_) return {};
    ::close(socket);
    return http_failure{http_failure::cause::network, outcome_};
  }

  http_result<void> start_tls(boost::asio::ssl::context& context, const std::string& host) {
    auto* const session = tls_.emplace(socket_, context).native_handle();
    SSL_set_verify(session, SSL_VERIFY_PEER, nullptr);
    if (!expect_tls_host(session, host))
      return http_failure{http_failure::cause::network, boost::asio::error::invalid_argument};
    tls_->async_handshake(boost::asio::ssl::stream_base::client, [this](error_code how) { outcome_ = how; });
    return finish();
  }

  http_result<void> write(std::string_view bytes) {
    for (; !bytes.empty(); bytes.remove_prefix(moved_)) {
      const boost::asio::const_buffer from{bytes.data(), bytes.size()};
      tls_ ? tls_->async_write_some(from, on_moved_) : socket_.async_write_some(from, on_moved_);
      if (auto done = finish(); !done) return done;
    }
    return {};
  }

  // Returns no bytes at the end of the connection. The bytes are valid until the next call.
  http_result<std::string_view> read(bool allows_truncated_tls) {
    const boost::asio::mutable_buffer to{room_.data(), room_.size()};
    tls_ ? tls_->async_read_some(to, on_moved_) : socket_.async_read_some(to, on_moved_);
    const auto done = finish();
    if (done) return std::string_view{room_.data(), moved_};
    const auto code = done.error().code;
    if (code == boost::asio::error::eof ||
        (allows_truncated_tls && code == boost::asio::ssl::error::stream_truncated))
      return std::string_view{};
    return done.error();
  }

private:
  http_result<void> finish() {
    for (io_.restart(); !io_.stopped();
         io_.run_until(std::min(deadline_, clock::now() + cancel_check_interval))) {
      if (clock::now() < deadline_ && !(is_cancelled_ && is_cancelled_())) continue;
      socket_.close(outcome_);
      io_.run();
      return http_failure{http_failure::cause::deadline, boost::asio::error::timed_out};
    }
    if (!outcome_) return {};
    if (!tls_ || outcome_.category() != boost::asio::error::get_ssl_category())
      return http_failure{http_failure::cause::network, outcome_};
    return http_failure{http_failure::cause::tls, outcome_, SSL_get_verify_result(tls_->native_handle())};
  }

  const clock::time_point deadline_;
  const std::function<bool()> is_cancelled_;
  boost::asio::io_context io_{1};
  tcp::socket socket_{io_};
  std::optional<boost::asio::ssl::stream<tcp::socket&>> tls_;
  std::array<char, std::size_t{64} << 10U> room_{};
  error_code outcome_;
  std::size_t moved_ = 0;
  const std::function<void(error_code, std::size_t)> on_moved_ = [this](error_code how, std::size_t size) {
    outcome_ = how;
    moved_ = size;
  };
};

http_client::http_client(std::chrono::milliseconds timeout, std::function<bool()> is_cancelled)
    : connection_{std::make_unique<connection>(timeout, std::move(is_cancelled))} {}

http_client::~http_client() = default;

http_result<void> http_client::connect(const boost::asio::ip::tcp::endpoint& to) {
  return connect(to.address().to_string(), std::to_string(to.port()));
}

http_result<void> http_client::connect(const std::string& host, const std::string& port) {
  return connection_->connect(host, port);
}

http_result<void> http_client::adopt(int socket) { return connection_->adopt(socket); }

http_result<void> http_client::start_tls(boost::asio::ssl::context& context, const std::string& host) {
  return connection_->start_tls(context, host);
}

http_result<http_response> http_client::send(const http_request& request) {
  namespace beast_http = boost::beast::http;
  using cause = http_failure::cause;
  // A server that does not want the whole request may have said why, so the response is read after a failed write, too.
  const auto written = connection_->write(serialized(request));
  if (!written && written.error().what == cause::deadline) return written.error();
  std::optional<beast_http::response_parser<beast_http::string_body>> parser;
  const auto begin_response = [&] {
    parser.emplace().body_limit(request.response_size_max);
    parser->header_limit(response_header_size_max);
  };
  begin_response();
  std::string unparsed;
  std::size_t size = 0;
  while (!parser->is_done() && !(request.is_enough && request.is_enough(parser->get().body()))) {
    const auto more = connection_->read(request.allows_truncated_tls);
    if (!more) return more.error();
    if (more->empty() && !parser->got_some())
      return http_failure{cause::closed, beast_http::error::end_of_stream};
    boost::system::error_code fault;
    if (more->empty()) parser->put_eof(fault);
    unparsed += *more;
    while (!fault && !unparsed.empty() && !parser->is_done()) {
      try {
        unparsed.erase(0, parser->put(boost::asio::const_buffer{unparsed.data(), unparsed.size()}, fault));
      } catch (const std::length_error&) {
        fault = beast_http::error::header_limit;  // Beast cannot store a field of 64 KiB.
      }
      if (!fault && parser->is_done() && is_interim_status(parser->get().result_int())) begin_response();
    }
    size += more->size();
    if (size > request.response_size_max || fault == beast_http::error::body_limit)
      return http_failure{cause::too_large, beast_http::error::body_limit};
    if (fault && fault != beast_http::error::need_more) return http_failure{cause::malformed, fault};
  }
  return response_from(parser->get());
}

std::shared_ptr<boost::asio::ssl::context> https_context(const std::string& ca_file) {
  auto loaded = load_tls_client({.ca = ca_file});
  return loaded ? std::make_shared<boost::asio::ssl::context>(loaded->release()) : nullptr;
}

}  // namespace posthorn::net
