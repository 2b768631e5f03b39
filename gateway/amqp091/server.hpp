// A server (gateway/core/server.hpp) whose shared port belongs to AMQP 0-9-1.
//
// Ownership   owns its threads and connections; stops before the broker does.
// Threads     start and stop from one thread. Each connection lives on one I/O thread, and everything about it happens
//             there.
#pragma once

#include "base/result.hpp"
#include "broker/broker.hpp"
#include "gateway/amqp091/settings.hpp"
#include "gateway/core/client_report.hpp"
#include "gateway/core/server.hpp"
#include "net/network.hpp"
#include "net/tls.hpp"
#include "net/transport.hpp"

#include <boost/asio/ip/tcp.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::amqp091 {

using gateway::http_handler;
using gateway::https_handler;
using gateway::server_counts;

using net::tls_context;
using net::tls_login;
using net::tls_settings;
using net::tls_verify;

// Adds the handlers that take over clients which speak HTTP on the shared port.
struct server_settings : listen_settings {
  http_handler on_http{};         // none: HTTP is answered as what is unknown, [amqp 68]
  https_handler on_https{};       // none: within TLS, too
  https_handler on_token_http{};  // See `gateway::server_settings`.
};

class server final : public gateway::server {
public:
  // `refused` when the address cannot be used; the text says why.
  static result<std::unique_ptr<server>> listen(broker& node, const server_settings& settings);

  // The largest frame that a client can negotiate, in bytes; 0 if there is no limit.
  [[nodiscard]] std::uint32_t frame_max() const noexcept { return frame_max_; }

private:
  server(broker& node, const server_settings& settings);

  std::uint32_t frame_max_;
};

}  // namespace posthorn::amqp091
