// The addresses, credentials and timeouts of a cluster client: see docs/services/cpp-api.md.
#pragma once

#include <chrono>
#include <cstddef>
#include <filesystem>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// The TLS files of a cluster client, all in PEM format. A node's certificate must match the host in its
// address.
struct light_tls {
  std::filesystem::path ca{};           // signed the nodes' certificates; if empty, the system's CAs are used
  std::filesystem::path certificate{};  // the client certificate, if the nodes ask for one
  std::filesystem::path key{};          // its private key, without a passphrase
};

// The settings of a cluster client. Only `addresses` is required.
struct light_settings {
  std::vector<std::string> addresses{};  // "host:port" of the nodes' AMQP listeners, tried in this order
  std::string user = "guest";            // the login, which is the same on all nodes
  std::string password = "guest";        // the user's password
  std::string vhost = "/";               // durable actors are in "/"
  std::optional<light_tls> tls{};        // nullopt disables TLS
  // The client disconnects from a node that is silent for this long, or takes this long for one step of the
  // login. The minimum is 2 s.
  std::chrono::milliseconds silence_max{5000};
  // How long a message, a declaration or the start of a consumer is retried, across all nodes.
  std::chrono::milliseconds deadline{60'000};
  // The maximum number of messages that wait for a confirm or a reply. Further ones fail at once with
  // `overloaded`.
  std::size_t waiting_max = 10'000;
  // The same limit for their total size in bytes. A single message may exceed it.
  std::size_t waiting_size_max = std::size_t{64} << 20;
  // Receives a log line when a node is connected or lost, and when a consumer is interrupted. It runs on the
  // client's thread, and must not block.
  std::function<void(const std::string&)> log{};
  // The name under which the dashboard and `posthorn list connections` show this client.
  std::string name{};
  // The client begins at a random address, so that many clients spread over the nodes.
  bool spread = false;
};

}  // namespace posthorn
