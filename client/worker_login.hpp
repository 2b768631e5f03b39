// Finds the nodes and the credentials of a C++ worker, in its settings and in the environment.
//
// Errors    `refused`. No text contains a secret.
#pragma once

#include "client/broker_connection.hpp"
#include "client/worker_settings.hpp"

#include <boost/json/object.hpp>

namespace posthorn::workers {

struct node_url {
  bool is_tls = false;
  std::string host, port, path, user, password;

  [[nodiscard]] std::string authority() const;
  [[nodiscard]] std::string origin() const { return (is_tls ? "wss://" : "ws://") + authority(); }
};

struct node_login {
  amqp_address address;
  boost::json::object credentials;  // fields of `hello`
  // The token among them if it comes from a function or a file, and so may change. Otherwise it is empty.
  std::string rotating_token{};
};

// Returns an empty text if nothing names the release.
[[nodiscard]] std::string release_name_of(const worker_settings& settings);
[[nodiscard]] result<std::vector<node_url>> node_urls_of(const worker_settings& settings);
// Attempt N uses URL N modulo their number. Each round through the URLs begins at the next address of a host.
[[nodiscard]] std::size_t first_attempt_of(const worker_settings& settings);
// It reads the files anew for each connection, because secrets are rotated.
[[nodiscard]] result<node_login> login_for(const worker_settings& settings, const node_url& url);
// Returns the current value of `node_login::rotating_token`, which must not be empty.
[[nodiscard]] result<std::string> next_token(const worker_settings& settings, const node_url& url);

}  // namespace posthorn::workers
