#include "broker/broker.hpp"
#include "management/local/http_door.hpp"
#include "net/http/server.hpp"
#include "net/tls.hpp"

#include <boost/asio/read.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/write.hpp>
#include <catch2/catch_test_macros.hpp>

#include <openssl/pem.h>
#include <openssl/x509.h>

#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <mutex>
#include <string>
#include <thread>

namespace https_test {

using namespace posthorn;
using namespace std::chrono_literals;
using namespace std::string_view_literals;
namespace asio = boost::asio;
using asio::ip::tcp;

namespace {

// A certificate that vouches for itself, in files that go with it.
struct own_certificate {
  own_certificate() {
    std::filesystem::create_directories(directory);
    auto* const key = EVP_EC_gen("P-256");
    auto* const certificate = X509_new();
    ASN1_INTEGER_set(X509_get_serialNumber(certificate), 1);
    X509_gmtime_adj(X509_getm_notBefore(certificate), -60);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 86400);
    X509_set_pubkey(certificate, key);
    auto* const name = X509_get_subject_name(certificate);
    X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, reinterpret_cast<const unsigned char*>("node"), -1,
                               -1, 0);
    X509_set_issuer_name(certificate, name);
    REQUIRE(X509_sign(certificate, key, EVP_sha256()) > 0);
    auto* file = std::fopen(settings.certificate.c_str(), "w");
    PEM_write_X509(file, certificate);
    std::fclose(file);
    file = std::fopen(settings.key.c_str(), "w");
    PEM_write_PrivateKey(file, key, nullptr, nullptr, 0, nullptr, nullptr);
    std::fclose(file);
    X509_free(certificate);
    EVP_PKEY_free(key);
  }
  ~own_certificate() { std::filesystem::remove_all(directory); }
  own_certificate(const own_certificate&) = delete;
  own_certificate& operator=(const own_certificate&) = delete;

  const std::filesystem::path directory =
      std::filesystem::temp_directory_path() / ("posthorn-https-" + std::to_string(::getpid()));
  const net::tls_settings settings{directory / "node.pem", directory / "node.key"};
};

struct running_server {
  explicit running_server(http::server_limits limits = {}) {
    const http::deferring_handler handle = [](const http::request& asked, const http::responder& answer) {
      answer({200, "text/plain", asked.is_encrypted ? "encrypted" : "plain", {}});
    };
    auto listening =
        http::server::listen(io, "127.0.0.1", 0, handle, limits, nullptr, [this](const std::string& line) {
          const std::lock_guard lock{mutex};
          log += line + '\n';
        });
    REQUIRE(listening.has_value());
    server = std::move(*listening);
    server->use_tls(net::tls_context::load(certificate.settings).value());
    REQUIRE(server->listen_for_tls("127.0.0.1", 0).has_value());
    thread = std::thread{[this] { io.run(); }};
  }
  ~running_server() {
    server->stop();
    thread.join();
  }
  running_server(const running_server&) = delete;
  running_server& operator=(const running_server&) = delete;

  std::string said() {
    const std::lock_guard lock{mutex};
    return log;
  }

  const own_certificate certificate;
  asio::io_context io;
  std::unique_ptr<http::server> server;
  std::mutex mutex;  // guards the log
  std::string log;
  std::thread thread;
};

tcp::socket connected(asio::io_context& io, const tcp::endpoint& to) {
  tcp::socket out{io};
  out.connect(to);
  const timeval limit{5, 0};
  ::setsockopt(out.native_handle(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  return out;
}

// All that comes until the other side closes.
template <class Stream>
std::string rest_of(Stream& from) {
  std::string out;
  boost::system::error_code failure;
  asio::read(from, asio::dynamic_buffer(out), failure);
  CHECK(failure != asio::error::would_block);
  return out;
}

constexpr std::string_view question = "GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n";

}  // namespace

TEST_CASE("with a certificate TLS is spoken on both ports, and the request knows it", "[http][tls]") {
  const running_server running;
  asio::io_context io;
  asio::ssl::context trusting{asio::ssl::context::tls_client};
  for (const auto& at : {running.server->endpoints().front(), running.server->tls_endpoints().front()}) {
    asio::ssl::stream<tcp::socket> client{connected(io, at), trusting};
    client.handshake(asio::ssl::stream_base::client);
    asio::write(client, asio::buffer(question));
    CHECK(rest_of(client).ends_with("encrypted"));
  }
  auto plain = connected(io, running.server->endpoints().front());
  asio::write(plain, asio::buffer(question));
  CHECK(rest_of(plain).ends_with("plain"));
  auto lost = connected(io, running.server->tls_endpoints().front());
  asio::write(lost, asio::buffer(question));
  const auto told = rest_of(lost);
  CHECK(told.starts_with("HTTP/1.1 400 "));
  CHECK(told.find("this port is for HTTPS") != std::string::npos);
}

TEST_CASE("a handshake that is slow or broken comes to an end", "[http][tls]") {
  http::server_limits limits;
  limits.request_timeout = 100ms;
  running_server running{limits};
  asio::io_context io;
  const auto at = running.server->endpoints().front();
  auto slow = connected(io, at);
  asio::write(slow, asio::buffer("\x16\x03\x01", 3));
  CHECK(rest_of(slow).empty());
  CHECK(running.said().empty());
  auto broken = connected(io, at);
  asio::write(broken, asio::buffer("\x16\x03\x01\x00\x05hello", 10));
  rest_of(broken);
  CHECK(running.said().starts_with("HTTP connection 127.0.0.1:"));
  CHECK(running.said().find(" ended: the TLS handshake failed: ") != std::string::npos);
}

TEST_CASE("the HTTP door of a program of one's own speaks TLS, too", "[http][tls]") {
  const own_certificate certificate;
  broker_settings wanted;
  wanted.data_directory = certificate.directory / "store";
  std::filesystem::create_directories(wanted.data_directory);
  wanted.map_size = std::uint64_t{64} << 20;
  wanted.disk_free_min = 1;
  wanted.threads = 1;
  const auto node = std::move(broker::start(std::move(wanted))).value();
  {
    const auto without = http_door::listen(*node, {.port = 0, .tls_port = 0}, nullptr);
    REQUIRE(without.has_error());
    CHECK(without.error().text == "an HTTPS port is configured, but no certificate");
    const auto door =
        std::move(http_door::listen(
                      *node, {.port = 0, .tls = certificate.settings, .tls_host = "127.0.0.1", .tls_port = 0},
                      nullptr))
            .value();
    asio::io_context io;
    asio::ssl::context trusting{asio::ssl::context::tls_client};
    for (const auto port : {door->port(), door->tls_port()}) {
      asio::ssl::stream<tcp::socket> client{connected(io, {asio::ip::make_address("127.0.0.1"), port}),
                                            trusting};
      client.handshake(asio::ssl::stream_base::client);
      asio::write(client, asio::buffer("GET /healthz HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"sv));
      CHECK(rest_of(client).ends_with("ok\n"));
    }
    CHECK(door->reload_tls(certificate.settings).has_value());
    CHECK(door->reload_tls({certificate.settings.key, certificate.settings.key}).has_error());
  }
  node->stop();
}

}  // namespace https_test
