// The addresses, the login and the limits of a `service_client`: see docs/services/cpp-client.md.
#pragma once

#include "base/hook.hpp"
#include "base/time_span.hpp"
#include "client/light_settings.hpp"

namespace posthorn {

// The settings of a `service_client`. An empty address, login or certificate comes from the environment.
struct client_settings {
  // "ws://HOST:PORT" or "wss://HOST:PORT", or several with commas. Default: POSTHORN_URL, or ws://127.0.0.1:5672.
  std::string url{};
  std::string user{};      // default: the user in the URL, or POSTHORN_USER
  std::string password{};  // default: the password in the URL, POSTHORN_PASSWORD or POSTHORN_PASSWORD_FILE
  // Returns a call token or an OAuth 2 token for each connection, and before an OAuth 2 token expires. It may block, but
  // must return. It must not use the client. Default: POSTHORN_TOKEN or POSTHORN_TOKEN_FILE.
  std::function<std::string()> token{};
  light_tls tls{};     // default: POSTHORN_CA, POSTHORN_CERTIFICATE and POSTHORN_KEY
  std::string name{};  // the node lists the process under it; default: POSTHORN_PROCESS, or host and pid
  // `connect` waits this long for the first login. With 0, it returns at once, and the calls wait.
  time_span connect_timeout = std::chrono::seconds{10};
  time_span within = std::chrono::seconds{60};  // the default time that a call waits, across all reconnects
  std::size_t open_calls_max = 100'000;         // further calls fail at once with `overloaded`
  // The same limit for the total size of their messages. A single message may exceed it.
  std::size_t open_bytes_max = std::size_t{64} << 20;
  // Set this in a worker. The calls then pass a memory alarm if the user may serve a service.
  bool from_worker = false;
  // Receives a line when a node is lost or found again. It must not block or use the client. Default: standard error.
  std::function<void(const std::string&)> log{};
  // The client begins at a random URL and address. POSTHORN_SPREAD=1 also enables this.
  bool spread = false;
  // These run around each message to an actor, a run, a queue or an exchange. The first is the outermost.
  std::vector<hook> hooks{};
};

}  // namespace posthorn
