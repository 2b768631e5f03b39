#include "gateway/amqp091/protocol_detector.hpp"

#include "base/exception_text.hpp"
#include "base/fault_injection.hpp"
#include "broker/connection_failures.hpp"
#include "net/proxy_protocol.hpp"

#include <span>
#include <utility>

namespace posthorn::amqp091 {

namespace {

// No first octets that have to be there as a whole are longer than a header of the PROXY protocol.
constexpr std::size_t octets_max = proxy_block_size_max;

ip_address address_of(const boost::asio::ip::address& address) {
  if (address.is_v4()) return ip_address_of_v4(address.to_v4().to_bytes());
  return {address.to_v6().to_bytes()};
}

boost::asio::ip::address to_asio(const ip_address& address) {
  const boost::asio::ip::address_v6 v6{address.octets};
  if (address.is_v4()) return boost::asio::ip::make_address_v4(boost::asio::ip::v4_mapped, v6);
  return v6;
}

}  // namespace

protocol_detector::protocol_detector(server_context& server, io_worker& worker, socket from, bool tls_only,
                                     ending on_end)
    : server_{server},
      worker_{worker},
      bytes_{std::move(from)},
      timer_{worker.io},
      deadline_{std::chrono::steady_clock::now() + server.settings.handshake_timeout},
      tls_only_{tls_only},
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
  neighbour_ = address_of(remote.address());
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
  const auto room = std::span{worker_.chunk}.first(octets_max - octets_.size());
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
    if (tls_only_) {
      return refuse(node_context::severity::info,
                    "the client does not use TLS, which this port requires: use the amqp.listen port");
    }
  }
  const auto& settings = server_.settings;
  if (what == spoken::http &&
      (bytes_.is_encrypted() ? settings.on_https != nullptr : settings.on_http != nullptr)) {
    return pass_to_http();
  }
  pass_on();  // a connection answers unknown protocols with the header of AMQP [amqp 68]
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
  if (bytes_.is_encrypted())
    server_.settings.on_https(std::move(bytes_), std::move(octets), to_asio(asker));
  else
    server_.settings.on_http(std::move(bytes_).release_plain(), std::move(octets), to_asio(asker));
  end();
}

void protocol_detector::pass_on() {
  end(amqp_client{std::move(bytes_), std::move(from_), std::move(octets_), deadline_});
}

void protocol_detector::refuse(node_context::severity level, const std::string& why) {
  if (!on_end_) return;  // the timer may have run out in the very moment
  log(level, "connection " + from_.name + " ended: " + why);
  end();
}

void protocol_detector::end(std::optional<amqp_client> becomes) {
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

}  // namespace posthorn::amqp091
