// The management port of a stopped node. It serves these requests, and responds to all others with 503.
//
//   GET  /api/app                    the node's name, and that it does not run
//   POST /api/app/stop               does nothing
//   POST /api/app/start
//   POST /api/app/reset?force=true
//   POST /api/cluster/join           {"node": "host:port"}
//
// The users are those that the node had when it stopped, even after a reset. Otherwise a script could not
// continue.
//
// Threads   those of its io_context, and one for passwords. Commands are handed over on either.
#pragma once

#include "broker/auth/password_checker.hpp"
#include "net/http/server.hpp"
#include "node/admin_socket.hpp"
#include "node/config/log.hpp"
#include "node/config/settings.hpp"

namespace posthorn {

struct stopped_order {
  enum class verb : std::uint8_t { start, reset, force_reset, join };

  verb what = verb::start;
  std::string address{};  // of the node to join
};

class stopped_server {
public:
  using order_taker = std::function<void(stopped_order, http::responder)>;

  // The settings and the log must outlive the server.
  stopped_server(const settings& chosen, node_log& log, access_registry_ptr access, order_taker take);

  result<void> listen(boost::asio::io_context& io);
  // No command is handed over once the io_context has run the handlers that are already queued.
  void close();

private:
  void on_request(const http::request& asked, const http::responder& answer);
  void on_login(const std::string& name, bool is_true, const http::request& asked,
                const http::responder& answer) const;
  void on_order(const http::request& asked, const http::responder& answer) const;

  const settings& settings_;
  node_log& log_;
  const access_registry_ptr access_;
  const order_taker take_;
  password_checker logins_;
  std::unique_ptr<http::server> server_;
  std::unique_ptr<admin_socket> admin_;
};

}  // namespace posthorn
