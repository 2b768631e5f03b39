// The listeners, I/O threads and connections of a node, for all protocols.
//
// Ownership   owns its threads and connections; stops before the broker does.
// Threads     start and stop from one thread. Each connection lives on one I/O thread, and everything about it happens
//             there.
#pragma once

#include "base/result.hpp"
#include "broker/broker.hpp"
#include "gateway/core/client_report.hpp"
#include "gateway/core/connection_counts.hpp"
#include "gateway/core/listeners.hpp"
#include "gateway/core/server_settings.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::gateway {

// Serves the protocols of its settings on one set of I/O threads.
class server {
public:
  // Nothing listens before `start`.
  server(broker& node, server_settings settings);
  virtual ~server();
  server(const server&) = delete;
  server& operator=(const server&) = delete;

  // Opens the listeners and starts the threads. Returns an error if an address or the certificate cannot be used.
  result<void> start();

  // The shared port.
  [[nodiscard]] std::uint16_t port() const noexcept;
  // The shared port that requires TLS; 0 if there is none.
  [[nodiscard]] std::uint16_t tls_port() const noexcept;
  // All listeners, the shared ports first. Any thread.
  [[nodiscard]] const std::vector<listener_report>& listeners() const noexcept;
  // The login counters of each protocol, by its name. Any thread.
  [[nodiscard]] std::vector<std::pair<std::string, login_figures*>> logins() const;
  // The certificate in use, with the days that it is still valid; nothing: there is none.
  [[nodiscard]] std::optional<std::pair<std::string, int>> certificate() const;
  // The same, for other doors; null: there is none.
  [[nodiscard]] std::shared_ptr<const net::tls_context> tls() const;
  // Reads the files again, or others: connections made from now on get them. `refused`: what is in use stays. Any thread.
  result<void> reload_tls(const net::tls_settings& settings);
  // Answers with all clients that have opened a virtual host. Any thread; the answer comes on one of the server's own, or, if
  // the server stops meanwhile, with those that were there.
  void describe_clients(std::function<void(std::vector<client_report>)> answer) const;
  // Closes one of them, by the id of its report, and tells it why. Any thread.
  void close_client(std::uint64_t id, const std::string& reason) const;
  // Counts what is open now. Any thread.
  [[nodiscard]] server_counts counts() const noexcept;
  // The nodes of a cluster tell each other these numbers, which have limits. Programs have no use for them.
  [[nodiscard]] connection_counts& limited_counts() const noexcept;

  // No new connections; tells the clients, waits until they have gone, but not longer than `timeout`.
  void stop(std::chrono::milliseconds timeout);

private:
  struct impl;
  std::unique_ptr<impl> impl_;
};

}  // namespace posthorn::gateway
