// The HTTP listener of a running broker: an HTTP server with threads of its own, and what it shows.
// posthornd does not use it, because its door opens before its broker is there (node/run.cpp).
//
// Ownership   refers to the broker and to the AMQP door; goes before them.
// Threads     its own; everything here from any.
#pragma once

#include "base/result.hpp"
#include "net/tls.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

class broker;
namespace amqp091 {
class server;
}
namespace cluster {
class cluster_node;
}

// The addresses and ports to listen on, the certificate, and the limits of calls.
struct http_door_settings {
  std::string host = "127.0.0.1";              // "*": all addresses
  std::uint16_t port = 15672;                  // 0: any free one
  net::tls_settings tls{};                     // without a certificate: none
  std::string tls_host = "*";                  // of a further port, on which nothing but TLS is taken
  std::optional<std::uint16_t> tls_port{};     // 0: any free one; nothing: there is none
  std::uint64_t call_size_max = 4U << 20U;     // The body of a call may have this size: 1 KiB to 64 MiB.
  std::uint32_t call_connection_max = 16'384;  // The limit of open files may lower this.
  unsigned threads = 0;                        // I/O threads; 0 makes one for every two CPU cores.
  std::vector<std::string> allow_origins{};    // The setting http.allow_origins.
};

class http_door {
public:
  // `amqp` may be null. Errors: `refused` or `unreachable`; the text says why. In a cluster, `inner` is the door
  // that `for_other_nodes` gave.
  [[nodiscard]] static result<std::unique_ptr<http_door>> listen(broker& node,
                                                                 const http_door_settings& settings,
                                                                 const amqp091::server* amqp,
                                                                 const http_door* inner = nullptr);
  // Makes a door without a port, through which the operators of the cluster's other nodes see this one. Called before `serve`.
  [[nodiscard]] static std::unique_ptr<http_door> for_other_nodes(broker& node, cluster::cluster_node& part);
  // Answers nobody any more when it returns.
  ~http_door();
  http_door(const http_door&) = delete;
  http_door& operator=(const http_door&) = delete;

  // The port that is listened on.
  [[nodiscard]] std::uint16_t port() const;
  // 0: there is none.
  [[nodiscard]] std::uint16_t tls_port() const;
  // Reads the files again, or others: connections made from now on get them. `refused`: what is in use stays. Any thread.
  result<void> reload_tls(const net::tls_settings& settings);

private:
  struct impl;
  explicit http_door(std::unique_ptr<impl> made);
  std::unique_ptr<impl> impl_;
};

}  // namespace posthorn
