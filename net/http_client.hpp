// A blocking HTTP/1.1 client for one request: connect, start TLS if wanted, send.
//
// Owns      its socket.
// Threads   belongs to one thread, which may block. Never use it on an actor's or I/O thread.
// Limits    one deadline covers all steps, and the response has a maximum size.
// Errors    are returned as values, so that each caller can word its own advice. Only the constructor throws (system_error),
//           when the process has no file descriptors left.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <boost/system/result.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace boost::asio::ssl {
class context;
}

namespace posthorn::net {

using http_headers = std::vector<std::pair<std::string, std::string>>;

struct http_request {
  std::string method, target;
  http_headers headers{};  // the client adds Content-Length and Connection
  std::string body{};
  std::string preface{};  // is sent before the request line
  std::size_t response_size_max = std::size_t{4} << 20U;
  // For a response that never ends: reading stops when this returns true for the body so far.
  std::function<bool(std::string_view)> is_enough{};
  // If true, a server that closes the socket without closing TLS has ended its response. If false, that is an error.
  bool allows_truncated_tls = false;
};

struct http_response {
  unsigned status = 0;
  http_headers headers{};  // with names in lower case
  std::string body{};
};

struct http_failure {
  enum class cause : std::uint8_t {
    network,
    tls,
    deadline,  // it has passed, or the caller has cancelled
    closed,    // the server has closed the connection without a response
    too_large,
    malformed,
  };
  cause what = cause::network;
  boost::system::error_code code{};
  long certificate_verdict = 0;  // OpenSSL's X509_V_OK, or why the server's certificate was rejected
};

template <class T>
using http_result = boost::system::result<T, http_failure>;

// A context for `start_tls` that trusts the CAs in the file, or the system's if its name is empty. Returns null if the file
// contains no certificate in PEM.
[[nodiscard]] std::shared_ptr<boost::asio::ssl::context> https_context(const std::string& ca_file);

class http_client {
public:
  // `is_cancelled` is polled while the client waits.
  explicit http_client(std::chrono::milliseconds timeout, std::function<bool()> is_cancelled = {});
  ~http_client();
  http_client(const http_client&) = delete;
  http_client& operator=(const http_client&) = delete;

  [[nodiscard]] http_result<void> connect(const boost::asio::ip::tcp::endpoint& to);
  // Tries the addresses of the host as net/connector.hpp describes.
  [[nodiscard]] http_result<void> connect(const std::string& host, const std::string& port);
  // Takes over a stream socket that is connected, and closes it on failure.
  [[nodiscard]] http_result<void> adopt(int socket);

  // The server's certificate is verified, and has to name `host`. The context must outlive the client.
  [[nodiscard]] http_result<void> start_tls(boost::asio::ssl::context& context, const std::string& host);

  // A response with any status is a success. Interim responses are skipped, but count towards the size limit.
  [[nodiscard]] http_result<http_response> send(const http_request& request);

private:
  class connection;
  std::unique_ptr<connection> connection_;
};

}  // namespace posthorn::net
