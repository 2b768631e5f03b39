#include "net/http/server.hpp"

#include "net/http/authorization.hpp"
#include "net/http/session.hpp"

#include <boost/asio/bind_executor.hpp>
#include <boost/asio/ip/v6_only.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/strand.hpp>
#include <boost/beast/core/error.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace posthorn::http {

namespace asio = boost::asio;
namespace beast = boost::beast;
using asio::ip::tcp;

namespace {

// A process without descriptors would only spin, if it accepted again at once.
constexpr auto accept_retry_delay = std::chrono::milliseconds{100};

error cannot_listen(std::string_view host, std::uint16_t port, bool tls_only,
                    const beast::error_code& failure) {
  const std::string text = "cannot listen on " + std::string{host} + ':' + std::to_string(port) +
                           (tls_only ? " for HTTPS: " : " for HTTP: ");
  if (failure == asio::error::address_in_use) return {errc::unreachable, text + "the port is in use"};
  const bool is_forbidden = failure == asio::error::access_denied;
  return {is_forbidden ? errc::refused : errc::unreachable, text + failure.message()};
}

std::string name_of(const asio::ip::address& client) {
  if (client.is_v6() && client.to_v6().is_v4_mapped()) {
    return asio::ip::make_address_v4(asio::ip::v4_mapped, client.to_v6()).to_string();
  }
  return client.to_string();
}

std::string name_of(const tcp::endpoint& client) {
  return name_of(client.address()) + ':' + std::to_string(client.port());
}

bool needs_tls_from_other_hosts(const session_context& server, const asio::ip::address& peer) {
  return !server.limits.allows_unencrypted_logins && server.tls.load() &&
         !contains(server.limits.proxy_trusted, ip_address_of(peer));
}

}  // namespace

// Shared by the server and what it started, so that a connection never outlives what it needs.
struct server_state : std::enable_shared_from_this<server_state> {
  server_state(asio::io_context& context, std::shared_ptr<session_context> s)
      : io{context}, shared{std::move(s)} {}

  // Touched by its strand only, after it was made.
  struct listener {
    asio::any_io_executor strand;
    tcp::acceptor acceptor;
    tcp::endpoint endpoint;  // fixed after start
    bool tls_only;
    asio::steady_timer pause;  // its own: two that share one would cut each other's short
  };

  result<void> listen(std::string_view host, std::uint16_t port, bool tls_only);
  void accept(listener& from);
  void open(net::transport bytes, session::origin from, std::string_view first);
  // Returns an executor that runs one handler at a time.
  [[nodiscard]] asio::any_io_executor next_executor() const {
    if (auto* const threads = shared->calls.threads) return threads->next();
    return asio::make_strand(io);
  }
  void stop();
  [[nodiscard]] std::vector<tcp::endpoint> endpoints(bool tls_only) const;

  asio::io_context& io;
  const std::shared_ptr<session_context> shared;
  mutable std::mutex mutex;  // guards the list, whose members never move
  std::list<listener> listeners;
};

result<void> server_state::listen(std::string_view host, std::uint16_t port, bool tls_only) {
  std::vector<tcp::endpoint> wanted;
  const bool is_any = host == "*";
  if (is_any) {
    wanted.emplace_back(tcp::v6(), port);
  } else {
    beast::error_code failure;
    tcp::resolver resolver{io};
    const auto found = resolver.resolve(std::string{host}, std::to_string(port),
                                        tcp::resolver::passive | tcp::resolver::numeric_service, failure);
    if (failure) return cannot_listen(host, port, tls_only, failure);
    for (const auto& entry : found) {
      if (std::find(wanted.begin(), wanted.end(), entry.endpoint()) == wanted.end()) {
        wanted.push_back(entry.endpoint());
      }
    }
  }

  std::list<listener> made;
  std::optional<error> first_error;
  for (auto endpoint : wanted) {
    beast::error_code failure;
    auto strand = next_executor();
    tcp::acceptor acceptor{strand};
    const auto open = [&] {
      acceptor.open(endpoint.protocol(), failure);
      if (!failure) acceptor.set_option(tcp::acceptor::reuse_address{true}, failure);
      if (!failure && endpoint.protocol() == tcp::v6()) {
        acceptor.set_option(asio::ip::v6_only{false}, failure);
      }
      if (!failure) acceptor.bind(endpoint, failure);
      if (!failure) acceptor.listen(asio::socket_base::max_listen_connections, failure);
    };
    open();
    // A machine without IPv6, as many containers are.
    if (is_any && (failure == asio::error::address_family_not_supported ||
                   failure == beast::errc::address_not_available)) {
      beast::error_code ignored;
      acceptor.close(ignored);
      failure = {};
      endpoint = tcp::endpoint{tcp::v4(), port};
      open();
    }
    if (failure) {
      // "localhost" names ::1 also where there is no IPv6: one address that works is enough, unless it is taken.
      if (failure == asio::error::address_in_use || failure == asio::error::access_denied) {
        return cannot_listen(host, port, tls_only, failure);
      }
      if (!first_error) first_error = cannot_listen(host, port, tls_only, failure);
      continue;
    }
    const auto local = acceptor.local_endpoint(failure);
    made.push_back({strand, std::move(acceptor), local, tls_only, asio::steady_timer{strand}});
  }
  if (made.empty()) {
    return first_error ? *first_error
                       : error{errc::unreachable, "cannot listen on " + std::string{host} +
                                                      " for HTTP: the name resolves to no address"};
  }
  const std::lock_guard lock{mutex};
  for (auto& one : made) {
    asio::post(one.strand, [self = shared_from_this(), &one] {
      if (!self->shared->is_stopped) self->accept(one);
    });
  }
  listeners.splice(listeners.end(), made);
  return {};
}

void server_state::accept(listener& from) {
  from.acceptor.async_accept(
      next_executor(), asio::bind_executor(from.strand, [self = shared_from_this(), &from](
                                                            beast::error_code failure, tcp::socket socket) {
        if (self->shared->is_stopped || failure == asio::error::operation_aborted) return;
        if (failure) {
          from.pause.expires_after(accept_retry_delay);
          from.pause.async_wait([self, &from](beast::error_code aborted) {
            if (!aborted) self->accept(from);
          });
          return;
        }
        self->accept(from);  // first, so that an exception below does not stop the listener
        beast::error_code ignored;
        const auto client = socket.remote_endpoint(ignored);
        const bool needs_tls = needs_tls_from_other_hosts(*self->shared, client.address());
        self->open(net::transport{std::move(socket)},
                   {.client = client.address(),
                    .name = name_of(client),
                    .tls_only = from.tls_only,
                    .needs_tls_by = needs_tls ? "http.listen" : ""},
                   {});
      }));
}

void server_state::open(net::transport bytes, session::origin from, std::string_view first) {
  const auto opened = std::make_shared<session>(std::move(bytes), shared, std::move(from), first);
  opened->start();
  if (shared->is_stopped) opened->cut();  // `stop` may have looked just before it was in the list
}

void server_state::stop() {
  if (shared->is_stopped.exchange(true)) return;
  {
    const std::lock_guard lock{mutex};
    for (auto& one : listeners) {
      asio::post(one.strand, [self = shared_from_this(), &one] {
        beast::error_code ignored;
        one.acceptor.close(ignored);
        one.pause.cancel();
      });
    }
  }
  for (const auto& one : shared->connections.all()) one->cut();
}

std::vector<tcp::endpoint> server_state::endpoints(bool tls_only) const {
  const std::lock_guard lock{mutex};
  std::vector<tcp::endpoint> out;
  for (const auto& one : listeners) {
    if (one.tls_only == tls_only) out.push_back(one.endpoint);
  }
  return out;
}

result<std::unique_ptr<server>> server::listen(asio::io_context& io, std::string_view host,
                                               std::uint16_t port, request_handler handle,
                                               server_limits limits) {
  deferring_handler at_once = [handle = std::move(handle)](const request& asked, const responder& answer) {
    answer(handle(asked));
  };
  return listen(io, host, port, std::move(at_once), limits);
}

result<std::unique_ptr<server>> server::listen(asio::io_context& io, std::string_view host,
                                               std::uint16_t port, deferring_handler handle,
                                               server_limits limits, body_gate gate, refusal_log log,
                                               call_routing calls) {
  if (!log) log = [](const std::string&) {};
  auto made = std::make_shared<server_state>(
      io, std::shared_ptr<session_context>{new session_context{std::move(handle), limits, std::move(gate),
                                                               std::move(log), std::move(calls), &io}});
  if (auto listening = made->listen(host, port, false); !listening) return listening.error();
  return std::unique_ptr<server>{new server{std::move(made)}};
}

std::unique_ptr<server> server::without_port(asio::io_context& io, deferring_handler handle,
                                             server_limits limits, body_gate gate) {
  const std::shared_ptr<session_context> shared{
      new session_context{std::move(handle), std::move(limits), std::move(gate), [](const std::string&) {}}};
  return std::unique_ptr<server>{new server{std::make_shared<server_state>(io, shared)}};
}

server::server(std::shared_ptr<server_state> state) : state_{std::move(state)} {}

server::~server() { stop(); }

result<void> server::listen_for_tls(std::string_view host, std::uint16_t port) {
  return state_->listen(host, port, true);
}

void server::use_tls(std::shared_ptr<const net::tls_context> context) {
  state_->shared->tls.store(std::move(context));
}

std::vector<tcp::endpoint> server::endpoints() const { return state_->endpoints(false); }

std::vector<tcp::endpoint> server::tls_endpoints() const { return state_->endpoints(true); }

void server::serve(tcp::socket from, std::string_view first, const asio::ip::address& client,
                   std::string_view needs_tls_by) {
  serve(net::transport{std::move(from)}, first, client, needs_tls_by);
}

void server::serve(net::transport from, std::string_view first, const asio::ip::address& client,
                   std::string_view needs_tls_by) {
  if (state_->shared->is_stopped) return;
  // It belongs to another io_context, and moves to ours.
  if (from.move_to(state_->next_executor())) return;
  state_->open(std::move(from),
               {.client = client, .name = name_of(client), .is_greeted = true, .needs_tls_by = needs_tls_by},
               first);
}

void server::serve_holder(net::transport from, std::string_view first, const asio::ip::address& client,
                          const allowed_origins& origins) {
  if (state_->shared->is_stopped || from.move_to(state_->next_executor())) return;
  state_->open(std::move(from),
               {.client = client, .name = name_of(client), .is_greeted = true, .token_origins = origins},
               first);
}

void server::stop() { state_->stop(); }

}  // namespace posthorn::http
