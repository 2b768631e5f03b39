// A request and its answer, freed of the protocol's details.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <boost/asio/ip/address.hpp>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::net {
class transport;
}

namespace posthorn::http {

// The login of the calls on one connection. Only the handler of the current request uses it.
struct connection_login {
  std::atomic<bool> is_pending =
      false;  // During a call, the server updates `is_gone` only while this is set.
  // The header `authorization` proves this user, as long as `catalog` is the current one.
  std::string authorization, user;
  std::weak_ptr<const void> catalog;
  bool is_from_this_machine = false;  // The proof holds only for requests that are alike in this.
};

struct request {
  std::string method;         // "GET"
  std::string path;           // as it came, percent-encoded, without the query
  std::string query;          // what stands after the first '?'
  std::string authorization;  // the header's value, or empty
  std::string body;
  boost::asio::ip::address remote;
  std::string host{};             // "127.0.0.1:15672", the header's value
  std::string origin{};           // "http://example.org", where a browser's page came from; or empty
  std::string reason{};           // the value of the header X-Reason, or empty
  std::string content_type{};     // the header's value, or empty
  std::string accept_encoding{};  // the header's value, or empty
  bool is_encrypted = false;      // it came over TLS
  std::string certified_user{};   // whom the client's verified certificate names, or empty
  std::string cookie{};           // the header's value, or empty
  bool is_from_page = false;      // it has the header X-Posthorn: 1, which no page of another site can add
  std::string web_socket_key{};   // of a client that asks for a WebSocket; else empty
  std::string web_socket_protocols{};     // that it speaks
  std::string accept{}, if_none_match{};  // the headers' values, or empty
  bool is_forwarded_https = false;        // A proxy says that its client uses HTTPS.
  std::function<bool()> is_gone{};  // Returns true once the client has disconnected. Any thread; may be null.
  bool is_of_directory_admin = false;  // The client has read the token in the node's data directory.
  std::optional<std::string> idempotency_key{};  // nullopt without the header Idempotency-Key
  std::string trace_parent{}, trace_state{};     // the headers traceparent and tracestate, or empty
  std::string path_prefix{};                     // `http.path_prefix`, if it was removed from `path`
  std::shared_ptr<connection_login> login{};     // null unless the server took the request for a call
  std::string foreign_page{};     // The origin of a foreign page that sent it from loopback, or empty.
  std::string last_event_id{};    // the header's value, or empty
  bool needs_call_token = false;  // It came to the listener for call tokens.
  bool is_forwarded = false;      // It has a header that a reverse proxy adds.
  // Unless it is empty, the request may not log in, because it lacks TLS. It names the setting that would allow that.
  std::string_view needs_tls_by{};
  bool is_at_metrics_listener = false;

  // It changes nothing.
  [[nodiscard]] bool is_read() const { return method == "GET" || method == "HEAD"; }
};

// The body of a response of server-sent events. The connection ends with it.
class event_stream {
public:
  // `events` is empty only at the end.
  using taker = std::function<void(std::string events, bool is_last)>;

  event_stream() = default;
  virtual ~event_stream() = default;
  event_stream(const event_stream&) = delete;
  event_stream& operator=(const event_stream&) = delete;

  // The server calls this when the client has taken all earlier events. `take` is called at most once, on any thread.
  virtual void next(taker take) = 0;
  // The server asks this at each heartbeat, and closes the connection if it is false.
  [[nodiscard]] virtual bool may_continue() const { return true; }

  std::chrono::milliseconds time_max{0};  // The server ends it after this time. 0: never.
};

struct response {
  unsigned status = 200;
  std::string content_type = "application/json";
  std::string body;
  std::vector<std::pair<std::string, std::string>> headers;  // further ones
  // Set: nothing is answered here. The client's connection goes on elsewhere, with the octets of it that were read already.
  std::function<void(net::transport&& bytes, std::string first)> takes_over{};
  std::shared_ptr<event_stream> events{};  // It takes the place of the body.
};

// Runs on the server's I/O threads, several at a time: it reads snapshots, and never waits.
using request_handler = std::function<response(const request&)>;

// May be called once, on any thread.
using responder = std::function<void(response)>;
// One that may answer later, without keeping a thread.
using deferring_handler = std::function<void(const request&, responder)>;

// {"error":"Object Not Found","reason":"..."}: `code` as RabbitMQ's management API has it; without one, that of the status.
[[nodiscard]] response error_response(unsigned status, std::string_view reason, std::string_view code = {});
// With the status that fits the error. Where a thing cannot be done in its present state, 409 says so better than 503.
[[nodiscard]] response error_response(const error& failure, unsigned when_overloaded = 503);
// 405, with the methods that the path has, for programs and for people: "GET, HEAD", "GET and HEAD".
[[nodiscard]] response wrong_method(std::string_view allowed, std::string_view told);

}  // namespace posthorn::http
