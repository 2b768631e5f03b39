#include "management/local/http_door.hpp"

#include "actors/woken_together.hpp"
#include "broker/broker.hpp"
#include "broker/telemetry/connection_failures.hpp"
#include "gateway/amqp091/server.hpp"
#include "management/api/core/pages.hpp"
#include "management/api/management.hpp"
#include "management/live/live_server.hpp"
#include "management/local/node_administration.hpp"
#include "management/local/node_clients.hpp"
#include "management/local/node_cluster.hpp"
#include "management/local/node_durable.hpp"
#include "management/local/node_history.hpp"
#include "management/local/node_live.hpp"
#include "management/local/node_messages.hpp"
#include "management/local/node_publish_get.hpp"
#include "management/local/node_status.hpp"
#include "management/local/node_streams.hpp"
#include "management/local/node_topology.hpp"
#include "management/local/node_trace.hpp"
#include "net/event_loop.hpp"
#include "net/http/server.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <thread>
#include <utility>

namespace posthorn {

struct http_door::impl {
  impl(broker& running, const amqp091::server* amqp, std::shared_ptr<node_cluster> others,
       unsigned thread_count)
      : io_threads{thread_count},
        node{running.context()},
        peers{std::move(others)},
        status{running.node_name()} {
    status.attach(running, amqp, peers.get());
    administration.attach(running);
    messages.attach(running);
    topology.attach(running);
    clients.attach(amqp, peers.get());
    mail.attach(running);
    trace.attach(running);
    history.attach(running);
    durable.attach(running);
    live.attach(running);
    if (amqp != nullptr) shown.frame_max = amqp->frame_max();
    shown.trace = &trace;
    shown.history = &history;
    shown.durable = &durable;
    shown.streams = &streams;
    shown.calls = &calls;
    shown.cluster = peers ? peers.get() : &alone;
  }
  ~impl() {
    clients.detach();
    durable.detach();
    messages.stop();
    if (live_server) live_server->stop();
    if (server) server->stop();
    work.reset();
    io.stop();
    if (thread.joinable()) thread.join();
    io_threads.stop();
    if (peers) peers->close(status);
    if (is_inner) peers->detach();
  }

  void start_threads() {
    const auto report = [this](const std::string& what) {
      report_connection_failure(node, "an HTTP connection", what);
    };
    io_threads.start<woken_together>(report);
    thread = std::thread{[this, report] { net::run_event_loop(io, report); }};
  }

  // Makes the management API, and lets it answer other nodes, too.
  http::deferring_handler open(const amqp091::server* amqp, const http::allowed_origins& origins) {
    http::passed_handler passed;
    auto management = http::make_management(shown, later, origins, &passed);
    if (peers) peers->open({&status, amqp, passed});
    return management;
  }

  net::io_threads io_threads;  // It outlives all that may hold a connection.
  node_context& node;
  const std::shared_ptr<node_cluster> peers;  // null: the node is alone
  node_cluster alone;                         // lets such a node be drained
  bool is_inner = false;
  node_status status;
  node_history history;
  node_administration administration;
  node_messages messages;
  node_topology topology;
  node_clients clients;
  node_publish_get mail;
  node_trace trace;
  node_durable durable;
  node_streams streams;
  node_live live;
  const http::call_routing calls{http::is_actor_call, &io_threads, durable.call_stats(),
                                 [this] { return status.is_catching_up(); }};
  http::dashboard_pages pages;
  http::node_parts shown{status,    status,    status,   administration, administration,
                         &messages, &topology, &clients, &mail,          &pages};
  boost::asio::io_context io{1};
  const http::run_later later = [this](std::function<void()> run) { boost::asio::post(io, std::move(run)); };
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work{io.get_executor()};
  std::unique_ptr<http::live_server> live_server;
  std::unique_ptr<http::server> server;
  std::thread thread;
};

http_door::http_door(std::unique_ptr<impl> made) : impl_{std::move(made)} {}
http_door::~http_door() = default;

result<std::unique_ptr<http_door>> http_door::listen(broker& node, const http_door_settings& settings,
                                                     const amqp091::server* amqp, const http_door* inner) {
  if (settings.call_size_max < (1U << 10U) || settings.call_size_max > (64U << 20U))
    return refused("call_size_max is " + std::to_string(settings.call_size_max) +
                   ": it must be from 1 KiB to 64 MiB");
  if (settings.call_connection_max == 0) return refused("call_connection_max is 0: it must be at least 1");
  auto made =
      std::make_unique<impl>(node, amqp, inner == nullptr ? nullptr : inner->impl_->peers, settings.threads);
  made->live_server =
      std::make_unique<http::live_server>(made->io, made->shown, made->live, made->pages.version());
  made->shown.live = made->live_server.get();
  const http::allowed_origins origins{settings.allow_origins};
  http::server_limits limits;
  limits.allow_origins = origins.sites;
  limits.allows_unencrypted_logins = true;  // Only an explicit `host` is open to other hosts.
  limits.call_size_max = settings.call_size_max;
  limits.call_connections_max = settings.call_connection_max;
  if (node.auth() != nullptr) limits.header_size_max = http::server_limits::token_header_size_max;
  const auto warn = [&context = node.context()](const std::string& text) {
    context.log(node_context::severity::warning, text);
  };
  auto server =
      http::server::listen(made->io, settings.host, settings.port, made->open(amqp, origins), limits,
                           http::make_body_gate(made->shown, made->later, origins), warn, made->calls);
  if (!server) return server.error();
  made->server = std::move(*server);
  const bool has_tls = settings.tls != net::tls_settings{};
  if (has_tls) {
    auto loaded = net::tls_context::load(settings.tls);
    if (!loaded) return loaded.error();
    made->node.certificate_ends_at = (*loaded)->ends_at();
    made->server->use_tls(std::move(*loaded));
  }
  if (settings.tls_port) {
    if (!has_tls) return refused("an HTTPS port is configured, but no certificate");
    if (auto listening = made->server->listen_for_tls(settings.tls_host, *settings.tls_port); !listening) {
      return listening.error();
    }
  }
  made->start_threads();
  return std::unique_ptr<http_door>{new http_door{std::move(made)}};
}

std::unique_ptr<http_door> http_door::for_other_nodes(broker& node, cluster::cluster_node& part) {
  const auto others = std::make_shared<node_cluster>();
  others->attach(node, part);
  auto made = std::make_unique<impl>(node, nullptr, others, 0U);
  made->is_inner = true;
  made->live_server =
      std::make_unique<http::live_server>(made->io, made->shown, made->live, made->pages.version());
  made->shown.live = made->live_server.get();
  made->open(nullptr, {});
  made->start_threads();
  return std::unique_ptr<http_door>{new http_door{std::move(made)}};
}

std::uint16_t http_door::port() const {
  const auto endpoints = impl_->server->endpoints();
  return endpoints.empty() ? std::uint16_t{0} : endpoints.front().port();
}

std::uint16_t http_door::tls_port() const {
  const auto endpoints = impl_->server->tls_endpoints();
  return endpoints.empty() ? std::uint16_t{0} : endpoints.front().port();
}

result<void> http_door::reload_tls(const net::tls_settings& settings) {
  auto loaded = net::tls_context::load(settings);
  if (!loaded) return loaded.error();
  impl_->node.certificate_ends_at = (*loaded)->ends_at();
  impl_->server->use_tls(std::move(*loaded));
  return {};
}

}  // namespace posthorn
