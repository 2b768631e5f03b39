// Serves the management API to programs that have read the token in the data directory (node/admin_token.hpp).
// Their requests reach the handler with `is_of_directory_admin` set. Other clients never reach the HTTP parser.
//
// Owns      the socket, its connections, and the file of the token.
// Threads   its io_context has to run on one thread. `open` and `stop` may be called from any thread.
// Limits    up to 64 connections wait to send the token; one more closes the oldest.
#pragma once

#include "base/result.hpp"
#include "net/http/server.hpp"
#include "node/config/log.hpp"

#include <boost/asio/io_context.hpp>

#include <filesystem>
#include <functional>
#include <memory>

namespace posthorn {

class admin_socket {
public:
  struct parts {
    std::filesystem::path directory;
    const http::server& ports;  // the node's management API on TCP; used only while `open` runs
    http::deferring_handler handle;
    http::server_limits limits;
    // Takes over the descriptor of a client that has sent `run_secret`. If null, such a client is closed.
    std::function<void(int)> on_run{};
  };

  // The caller has to be the node that owns the directory, because this replaces the existing token.
  [[nodiscard]] static result<std::unique_ptr<admin_socket>> open(boost::asio::io_context& io, parts with);
  ~admin_socket();
  admin_socket(const admin_socket&) = delete;
  admin_socket& operator=(const admin_socket&) = delete;

  // Removes the token, and stops as `http::server::stop` does.
  void stop();

private:
  struct state;
  explicit admin_socket(std::shared_ptr<state> shared);

  std::shared_ptr<state> state_;
};

// A node can serve without the socket, for example on a full disk. So this logs a failure, and returns null.
[[nodiscard]] std::unique_ptr<admin_socket> open_admin_socket(boost::asio::io_context& io,
                                                              admin_socket::parts with, node_log& log);

}  // namespace posthorn
