// A small HTTP/1.1 server for what a node tells about itself: health, metrics, the management API. With a certificate it
// speaks TLS, too, on every port.
//
// Owns      its listening sockets and its connections.
// Threads   runs on the io_context that it is given, on any number of threads. Each connection is a strand.
//           With `call_routing`, the connections and the calls run on its threads instead.
//           listen, endpoints, serve and stop may be called from any thread.
#pragma once

#include "base/result.hpp"
#include "net/http/call_stats.hpp"
#include "net/http/cross_origin.hpp"
#include "net/http/message.hpp"
#include "net/io_threads.hpp"
#include "net/network.hpp"
#include "net/tls.hpp"
#include "net/transport.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct server_limits {
  // For nodes with external logins: a token of 16 KiB fits, also as a Basic password.
  static constexpr std::uint32_t token_header_size_max = 32U << 10U;

  std::uint32_t header_size_max = 8U << 10U;  // beyond: 431; also of a chunk's size line with the trailers
  std::uint64_t body_size_max = 64U << 10U;   // beyond: 413, unless the gate lets it in
  std::uint64_t large_body_size_max = 16U << 20U;  // of a body that it lets in
  std::size_t large_bodies_max = 2;                // at a time; beyond: 503
  // At this limit a new connection replaces the one that has been idle longest. If none is idle, it is a reserve
  // connection: it gets one response, which is 503 unless it asks for a health check or for metrics.
  std::size_t connections_max = 256;
  std::size_t reserve_connections_max = 64;               // beyond: the oldest reserve connection is closed
  std::chrono::milliseconds idle_timeout{30'000};         // a connection kept alive, without a request
  std::chrono::milliseconds request_timeout{10'000};      // from its first byte to the end of the answer
  std::chrono::milliseconds large_body_timeout{120'000};  // the same, with a large body
  std::string path_prefix{};                              // "/mq" makes /mq/api the same as /api

  // Calls have these limits instead of those on connections and bodies above.
  std::size_t call_connections_max = 16'384;      // beyond: 503. The limit of open files may lower it.
  std::uint64_t small_call_size_max = 4U << 10U;  // A larger body must pass the gate.
  std::uint64_t call_size_max = 4U << 20U;        // beyond: 413
  // The larger bodies share this many bytes until their responses, or twice `call_size_max`; beyond: 503.
  std::uint64_t call_memory_max = 128U << 20U;

  std::vector<std::string> allow_origins{};  // Their pages count as local if the browser is.
  // If this is false and there is a certificate, logins from other hosts need TLS, except through `proxy_trusted`.
  bool allows_unencrypted_logins = false;
  std::vector<amqp091::network> proxy_trusted{};
};

// Separates the calls of applications from other requests. The handler and the gate get a call on its connection's
// thread. They get all other requests on the server's io_context, where a slow one delays no call.
struct call_routing {
  bool (*is_call)(const request& head) = nullptr;  // null if no request is a call
  net::io_threads* threads = nullptr;              // They outlive the server and its io_context.
  std::shared_ptr<call_stats> stats = std::make_shared<call_stats>();
  // While it returns true, all requests but anonymous reads wait, because the node's users may be outdated. That must
  // end within `request_timeout`. It is called on the threads of the connections, and may be null.
  std::function<bool()> is_catching_up{};
};

// The decision on a request whose body is still to come.
struct admission {
  bool may_be_large = false;            // its body may have up to `large_body_size_max`
  std::optional<response> refusal{};    // its answer already: the body is not read
  std::uint64_t size_max = UINT64_MAX;  // It lowers the limit for the body of this call.
};

// Decides, from the header alone, on a request that announces a large body, whose chunks have grown large, or whose client
// waits for 100 Continue. Answers once, on any thread. Without a gate, nobody may send more than others.
using body_gate = std::function<void(const request& head, std::function<void(admission)> answer)>;

// Takes a line for the log, about a client that was refused before it could ask anything. Called on any thread.
using refusal_log = std::function<void(const std::string&)>;

struct server_state;

class server {
public:
  // Listens on each address that the host names; "*" is every address of this machine. `unreachable` when the port is
  // in use or the address is not ours, `refused` when it may not be opened.
  static result<std::unique_ptr<server>> listen(boost::asio::io_context& io, std::string_view host,
                                                std::uint16_t port, request_handler handle,
                                                server_limits limits = {});
  static result<std::unique_ptr<server>> listen(boost::asio::io_context& io, std::string_view host,
                                                std::uint16_t port, deferring_handler handle,
                                                server_limits limits = {}, body_gate gate = nullptr,
                                                refusal_log log = nullptr, call_routing calls = {});
  // Serves only the clients that are passed to `serve`.
  static std::unique_ptr<server> without_port(boost::asio::io_context& io, deferring_handler handle,
                                              server_limits limits, body_gate gate);
  ~server();
  server(const server&) = delete;
  server& operator=(const server&) = delete;

  // Opens a further port, for TLS alone.
  result<void> listen_for_tls(std::string_view host, std::uint16_t port);
  // Connections made from now on get this certificate; null: there is none. Any thread.
  void use_tls(std::shared_ptr<const net::tls_context> context);

  // The addresses and ports that it listens on, also when port 0 was asked for.
  [[nodiscard]] std::vector<boost::asio::ip::tcp::endpoint> endpoints() const;
  // The same of the port for TLS alone; empty: there is none.
  [[nodiscard]] std::vector<boost::asio::ip::tcp::endpoint> tls_endpoints() const;

  // Serves a client that came in by another port, from which `first` was read there already.
  // Any thread. Unless `needs_tls_by` is empty, it is a literal that names the setting by which logins from other hosts
  // need TLS on that port.
  void serve(boost::asio::ip::tcp::socket from, std::string_view first,
             const boost::asio::ip::address& client, std::string_view needs_tls_by = {});
  void serve(net::transport from, std::string_view first, const boost::asio::ip::address& client,
             std::string_view needs_tls_by = {});
  // The same for a client of the listener for call tokens. If `origins` is empty, any page may connect.
  void serve_holder(net::transport from, std::string_view first, const boost::asio::ip::address& client,
                    const allowed_origins& origins);

  // No new connections, and the present ones are cut. Idempotent; what is under way ends on the io_context. Once the
  // io_context has run what stood in its line before this returned, the handler is not called again.
  // For calls, that holds once their threads have stopped.
  void stop();

private:
  explicit server(std::shared_ptr<server_state> state);
  std::shared_ptr<server_state> state_;
};

}  // namespace posthorn::http
