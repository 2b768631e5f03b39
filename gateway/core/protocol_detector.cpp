#include "gateway/core/protocol_detector.hpp"

#include "base/exception_text.hpp"
#include "base/fault_injection.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "gateway/core/lingering_close.hpp"
#include "net/http/authorization.hpp"
#include "net/http/cross_origin.hpp"
#include "net/proxy_protocol.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace posthorn::gateway {

namespace {

using amqp091::ip_address;
using amqp091::proxy_header;
using amqp091::proxy_status;

constexpr std::size_t detector_read_size = 4096;

// Returns true if the text is, or may become, a GET request for the path.
bool may_request(std::string_view text, const std::string& path) {
  const auto start = "GET " + path;
  if (text.size() <= start.size()) return start.starts_with(text);
  return text.starts_with(start) && (text[start.size()] == ' ' || text[start.size()] == '?');
}

// Client libraries default to `/mqtt` or `/`, so these work too, unless the operator has chosen a path. On a shared
// port, `/` is the dashboard.
std::vector<std::string> websocket_paths(const served_protocol& one, bool is_own_port) {
  std::vector<std::string> paths{one.entry.ws_path};
  if (one.entry.ws_path != "/ws") return paths;
  if (one.traits.detected_as == spoken::mqtt) paths.emplace_back("/mqtt");
  if (is_own_port) paths.emplace_back("/");
  return paths;
}

boost::asio::ip::address to_asio(const ip_address& address) {
  const boost::asio::ip::address_v6 v6{address.octets};
  if (address.is_v4()) return boost::asio::ip::make_address_v4(boost::asio::ip::v4_mapped, v6);
  return v6;
}

}  // namespace

protocol_detector::protocol_detector(server_context& server, io_worker& worker, socket from,
                                     listener_role role, ending on_end)
    : server_{server},
      worker_{worker},
      bytes_{std::move(from)},
      timer_{worker.io},
      deadline_{std::chrono::steady_clock::now() + server.settings.handshake_timeout},
      role_{role},
      on_end_{std::move(on_end)} {
  server_.connections.fetch_add(1, std::memory_order_relaxed);
}

protocol_detector::~protocol_detector() = default;

void protocol_detector::guarded(const std::function<void()>& work) {
  try {
    work();
  } catch (...) {
    report_connection_failure(server_.node.context(), "connection " + from_.name, current_exception_text());
    end();
  }
}

void protocol_detector::start() {
  boost::system::error_code failed;
  const auto remote = bytes_.remote(failed);
  if (failed) return end();
  neighbour_ = http::ip_address_of(remote.address());
  from_ = {to_string(neighbour_, remote.port()), neighbour_.is_loopback()};
  timer_.expires_at(deadline_);
  timer_.async_wait([weak = weak_from_this()](const auto& cancelled) {
    const auto self = weak.lock();
    if (cancelled || !self) return;
    // Somebody who only looks whether the port is open sends nothing, and is no event for the log.
    const bool is_idle = self->octets_.empty() && !self->bytes_.is_encrypted();
    self->refuse(is_idle ? node_context::severity::debug : node_context::severity::info,
                 is_idle ? "it sent nothing in time" : "the handshake was not finished in time");
  });
  guarded([this] { wait_to_read(); });
}

void protocol_detector::abandon() {
  if (on_end_) end();
}

void protocol_detector::wait_to_read() {
  bytes_.wait_to_read(
      [self = shared_from_this()](const auto& failed) { self->guarded([&] { self->on_readable(failed); }); });
}

void protocol_detector::on_readable(const boost::system::error_code& failed) {
  if (!on_end_) return;
  if (failed) return refuse(node_context::severity::debug, failed.message());
  boost::system::error_code error;
  const auto room = std::span{worker_.chunk}.first(detector_read_size);
  const auto size = bytes_.read_some(room, error);
  if (error == boost::asio::error::would_block) return wait_to_read();
  if (error == boost::asio::error::eof) {
    return refuse(node_context::severity::debug, "the client closed the socket");
  }
  if (error) return refuse(node_context::severity::debug, error.message());
  octets_.append(reinterpret_cast<const char*>(room.data()), size);
  fault_site("amqp.detect", from_.name);
  look();
}

void protocol_detector::look() {
  const auto what = recognise(std::as_bytes(std::span{octets_}));
  if (what == spoken::incomplete) return wait_to_read();
  if (!bytes_.is_encrypted()) {
    if (what == spoken::proxy && !is_proxied_) return on_proxy_header();
    if (what == spoken::tls) return begin_tls();
    if (role_.tls_only) {
      return refuse(node_context::severity::info,
                    "the client does not use TLS, which this port requires: use the " + role_.section() +
                        ".listen port");
    }
  }
  if (role_.only != nullptr && !role_.is_websocket) return pass_on(*role_.only);
  if (what == spoken::http || role_.is_websocket) return on_http();
  for (auto& one : server_.protocols) {
    if (one.traits.detected_as == what && is_offered(one, false)) return pass_on(one);
  }
  pass_on(server_.protocols.front());  // AMQP answers unknown protocols with its header [amqp 68]
}

bool protocol_detector::is_offered(const served_protocol& one, bool over_websocket) const {
  if (role_.only != nullptr) return role_.only == &one;
  const auto mode = (over_websocket ? one.entry.web_listen : one.entry.listen).mode;
  if (mode == listen_mode::none) return false;
  return mode == listen_mode::shared || from_.is_local ||
         (over_websocket ? one.is_web_public : one.is_public);
}

bool protocol_detector::needs_tls_from_other_hosts() const {
  const auto& settings = server_.settings;
  return role_.only == nullptr && !bytes_.is_encrypted() && !settings.allows_unencrypted_logins &&
         !contains(settings.proxy_trusted, neighbour_) && server_.tls.load();
}

void protocol_detector::on_http() {
  constexpr std::string_view head_end = "\r\n\r\n";
  const bool may_upgrade =
      std::any_of(server_.protocols.begin(), server_.protocols.end(), [this](const served_protocol& one) {
        return is_offered(one, true) &&
               std::ranges::any_of(websocket_paths(one, role_.only != nullptr),
                                   [this](const std::string& path) { return may_request(octets_, path); });
      });
  if (may_upgrade) {
    const auto at = octets_.find(head_end, searched_);
    if (at == std::string::npos) {
      searched_ = octets_.size() - std::min(octets_.size(), head_end.size());
      if (octets_.size() < size_before_login_max) return wait_to_read();
      return refuse_request("431 Request Header Fields Too Large", "the request is larger than 64 KiB");
    }
    const auto head = std::string_view{octets_}.substr(0, at + head_end.size());
    const auto request = http::parse_websocket_upgrade(head);
    if (request && upgrade(*request, head.size())) return;
  }
  if (role_.only != nullptr && role_.only->traits.serves_token_http && server_.settings.on_token_http)
    return pass_to_http();
  if (role_.only != nullptr) {
    return refuse_request(may_upgrade ? "400 Bad Request" : "404 Not Found",
                          "this port serves only " + role_.only->traits.title + " over WebSocket, at " +
                              role_.only->entry.ws_path);
  }
  const auto& settings = server_.settings;
  if (bytes_.is_encrypted() ? settings.on_https != nullptr : settings.on_http != nullptr)
    return pass_to_http();
  pass_on(server_.protocols.front());
}

bool protocol_detector::upgrade(const http::websocket_upgrade& request, std::size_t head_size) {
  for (auto& one : server_.protocols) {
    if (!is_offered(one, true) ||
        std::ranges::count(websocket_paths(one, role_.only != nullptr), request.path) == 0)
      continue;
    const auto& known = one.traits.subprotocols;
    const auto chosen = std::ranges::find_first_of(known, request.subprotocols);
    // On a protocol's own port, a client need not name a subprotocol.
    if (chosen == known.end() && (role_.only == nullptr || !request.subprotocols.empty())) continue;
    from_.is_local = from_.is_local && !request.is_forwarded;
    if (!is_offered(one, true)) {
      refuse_request("403 Forbidden", "a proxy has forwarded this request, and this port serves " +
                                          one.traits.title + " over WebSocket only to localhost: set " +
                                          settings_section(one.traits.name, /*is_websocket=*/true) +
                                          ".listen to an address that other hosts can reach");
      return true;
    }
    from_.needs_tls = !from_.is_local && needs_tls_from_other_hosts();
    if (!request.origin.empty()) {
      const http::allowed_origins allowed{one.entry.allow_origins};
      if (!allowed.sites.empty() && !allowed.allow(request.origin)) {
        refuse_request("403 Forbidden", settings_section(one.traits.name, /*is_websocket=*/true) +
                                            ".allow_origins does not list the page's origin");
        return true;
      }
      // Any site can make a browser on this machine connect.
      from_.is_local = from_.is_local && http::is_loopback_origin(request.origin);
    }
    // A browser adds the credentials that it has stored for this port, such as the dashboard's, whichever site connects.
    const bool trusts_page = request.origin.empty() || from_.is_local || request.is_same_origin ||
                             http::allowed_origins{one.entry.allow_origins}.name(request.origin);
    end(accepted_client{std::move(bytes_), std::move(from_), &one, octets_.substr(head_size), deadline_,
                        http::websocket_acceptance(request.key, chosen == known.end() ? "" : *chosen),
                        trusts_page ? http::parse_basic_authorization(request.authorization) : std::nullopt});
    return true;
  }
  return false;
}

void protocol_detector::refuse_request(std::string_view status, const std::string& why) {
  auto response =
      "HTTP/1.1 " + std::string{status} +
      "\r\nConnection: close\r\nSec-WebSocket-Version: 13\r\nContent-Type: text/plain\r\nContent-Length: " +
      std::to_string(why.size() + 1) + "\r\n\r\n" + why + '\n';
  lingering_close::begin(worker_, std::move(bytes_), std::move(response), 0, std::chrono::seconds{5});
  refuse(node_context::severity::info, why);
}

void protocol_detector::on_proxy_header() {
  if (!contains(server_.settings.proxy_trusted, neighbour_)) {
    return refuse(node_context::severity::warning,
                  "it begins with a PROXY protocol header, which " + to_string(neighbour_) +
                      " is not trusted to send: if it is a proxy of yours, add it to amqp.proxy_trusted");
  }
  proxy_header header;
  std::string_view why;
  const auto status = parse_proxy_header(std::as_bytes(std::span{octets_}), header, why);
  if (status == proxy_status::incomplete) return wait_to_read();
  if (status == proxy_status::malformed) {
    return refuse(node_context::severity::warning,
                  "its PROXY protocol header is malformed: " + std::string{why});
  }
  is_proxied_ = true;
  octets_.erase(0, header.size);
  const auto proxy = std::exchange(from_.name, {});
  switch (header.whom) {
    case proxy_header::speaks_for::client:
      from_.name = to_string(header.source, header.source_port);
      // The proxy's own machine is this one only if the proxy is here, too.
      from_.is_local = from_.is_local && header.source.is_loopback();
      from_.address = header.source;
      from_.via = proxy;
      break;
    case proxy_header::speaks_for::nobody: from_.name = proxy; break;
    case proxy_header::speaks_for::unknown:
      from_.name = proxy + " (for an unknown client)";
      from_.is_local = false;
      break;
  }
  octets_.empty() ? wait_to_read() : look();
}

void protocol_detector::begin_tls() {
  auto context = server_.tls.load();
  if (!context) {
    bytes_.refuse_tls();
    return refuse(node_context::severity::info,
                  "the client uses TLS, but this node has no certificate: set tls.certificate and tls.key");
  }
  bytes_.begin_tls(std::move(context), std::exchange(octets_, {}));
  bytes_.greet(
      [self = shared_from_this()](const auto& failed) { self->guarded([&] { self->on_greeted(failed); }); });
}

void protocol_detector::on_greeted(const boost::system::error_code& failed) {
  if (!on_end_) return;
  if (!failed) {
    log(node_context::severity::debug, "connection " + from_.name + ": " + bytes_.tls_description());
    return wait_to_read();
  }
  const auto why = bytes_.tls_failure();
  if (why.empty()) {
    return refuse(node_context::severity::debug, "the client closed the socket in the TLS handshake");
  }
  refuse(node_context::severity::warning, "the TLS handshake failed: " + why);
}

void protocol_detector::pass_to_http() {
  timer_.cancel();
  // The HTTP door may trust clients on this machine, so a client behind a proxy must not look like one.
  auto asker = from_.address.value_or(neighbour_);
  if (asker.is_loopback() && !from_.is_local) asker = {};
  auto octets = std::exchange(octets_, {});
  const bool needs_tls = needs_tls_from_other_hosts();
  if (role_.only != nullptr)
    server_.settings.on_token_http(std::move(bytes_), std::move(octets), to_asio(asker));
  else if (bytes_.is_encrypted())
    server_.settings.on_https(std::move(bytes_), std::move(octets), to_asio(asker));
  else
    server_.settings.on_http(std::move(bytes_).release_plain(), std::move(octets), to_asio(asker), needs_tls);
  end();
}

void protocol_detector::pass_on(served_protocol& to) {
  from_.needs_tls = !from_.is_local && needs_tls_from_other_hosts();
  accepted_client client{std::move(bytes_), std::move(from_), &to, std::move(octets_), deadline_};
  client.endpoint_index = role_.endpoint_index.value_or(0);
  end(std::move(client));
}

void protocol_detector::refuse(node_context::severity level, const std::string& why) {
  if (!on_end_) return;  // the timer may have run out in the very moment
  log(level, "connection " + from_.name + " ended: " + why);
  end();
}

void protocol_detector::end(std::optional<accepted_client> becomes) {
  if (!on_end_) return;
  timer_.cancel();
  if (bytes_.is_open()) bytes_.close();
  server_.connections.fetch_sub(1, std::memory_order_relaxed);
  const auto keep = shared_from_this();
  std::exchange(on_end_, nullptr)(*this, std::move(becomes));
}

void protocol_detector::log(node_context::severity level, const std::string& text) const {
  server_.node.context().log(level, text);
}

}  // namespace posthorn::gateway
