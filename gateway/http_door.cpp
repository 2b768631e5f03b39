#include "gateway/http_door.hpp"

#include "actors/broker.hpp"
#include "gateway/http/live_door.hpp"
#include "gateway/http/management.hpp"
#include "gateway/http/pages.hpp"
#include "gateway/http/server.hpp"
#include "gateway/node_administration.hpp"
#include "gateway/node_clients.hpp"
#include "gateway/node_durable.hpp"
#include "gateway/node_live.hpp"
#include "gateway/node_mail.hpp"
#include "gateway/node_messages.hpp"
#include "gateway/node_status.hpp"
#include "gateway/node_streams.hpp"
#include "gateway/node_topology.hpp"
#include "gateway/node_trace.hpp"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include <thread>
#include <utility>

namespace posthorn {

struct http_door::impl {
  explicit impl(broker& running) : node{running.context()}, status{running.node_name()} {}
  ~impl() {
    clients.detach();
    durable.detach();
    messages.stop();
    if (live_door) live_door->stop();
    if (server) server->stop();
    work.reset();
    io.stop();
    if (thread.joinable()) thread.join();
  }

  node_context& node;
  node_status status;
  node_administration administration;
  node_messages messages;
  node_topology topology;
  node_clients clients;
  node_mail mail;
  node_trace trace;
  node_durable durable;
  node_streams streams;
  node_live live;
  http::dashboard_pages pages;
  boost::asio::io_context io{1};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work{io.get_executor()};
  std::unique_ptr<http::live_door> live_door;
  std::unique_ptr<http::server> server;
  std::thread thread;
};

http_door::http_door(std::unique_ptr<impl> made) : impl_{std::move(made)} {}
http_door::~http_door() = default;

result<std::unique_ptr<http_door>> http_door::listen(broker& node, const http_door_settings& settings,
                                                     const amqp091::server* amqp) {
  auto made = std::make_unique<impl>(node);
  made->status.attach(node, amqp);
  made->administration.attach(node);
  made->messages.attach(node);
  made->topology.attach(node);
  made->clients.attach(amqp);
  made->mail.attach(node);
  made->trace.attach(node);
  made->durable.attach(node);
  made->live.attach(node);
  const auto later = [io = &made->io](std::function<void()> run) { boost::asio::post(*io, std::move(run)); };
  http::node_parts shown{made->status,         made->status,    made->status,    made->administration,
                         made->administration, &made->messages, &made->topology, &made->clients,
                         &made->mail,          &made->pages};
  shown.trace = &made->trace;
  shown.durable = &made->durable;
  shown.streams = &made->streams;
  made->live_door = std::make_unique<http::live_door>(made->io, shown, made->live, made->pages.version());
  shown.live = made->live_door.get();
  auto server =
      http::server::listen(made->io, settings.host, settings.port, http::make_management(shown, later), {},
                           http::make_body_gate(shown, later));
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
    if (!has_tls) return refused("there is a port for HTTPS, but no certificate");
    if (auto listening = made->server->listen_for_tls(settings.tls_host, *settings.tls_port); !listening) {
      return listening.error();
    }
  }
  made->thread = std::thread{[io = &made->io] { io->run(); }};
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
