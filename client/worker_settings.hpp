// The addresses, the login and the limits of a C++ worker: see docs/services/cpp.md.
#pragma once

#include "base/time_span.hpp"
#include "client/light_settings.hpp"

#include <stop_token>

namespace posthorn {

// The settings of `posthorn::serve`. An empty address, login or certificate comes from the environment.
struct worker_settings {
  // "ws://HOST:PORT" or "wss://HOST:PORT", or several with commas. Default: POSTHORN_URL, or ws://127.0.0.1:5672.
  std::string url{};
  std::string user{};      // default: the user in the URL, or POSTHORN_USER
  std::string password{};  // default: the password in the URL, POSTHORN_PASSWORD or POSTHORN_PASSWORD_FILE
  // Returns an OAuth 2 token for each connection, and before the token expires. It may block, but must return. Calls
  // come from any thread, one at a time. Default: POSTHORN_TOKEN or POSTHORN_TOKEN_FILE.
  std::function<std::string()> token{};
  light_tls tls{};     // default: POSTHORN_CA, POSTHORN_CERTIFICATE and POSTHORN_KEY
  std::string name{};  // the node lists the process under it; default: POSTHORN_PROCESS, or host and pid
  std::string
      release{};  // default: POSTHORN_RELEASE, or the service's release number and a hash of the program
  // This many handlers compute at once. One that blocks gets a thread of its own. 0: one for each CPU core.
  unsigned threads = 0;
  unsigned concurrency = 1024;  // the most open tasks of turns, of queries and of calls, for each kind
  std::size_t cached_runs_max = 10'000;  // any other waiting run is replayed at its next event
  // A stop waits this long for running handlers, and then aborts them.
  time_span drain_timeout = std::chrono::seconds{25};
  // The process exits if a handler still runs this long after the node has aborted it. 0: never.
  time_span stuck_limit = std::chrono::seconds{30};
  bool handles_signals = true;  // SIGTERM and SIGINT stop the worker
  std::stop_token stop{};       // it also stops the worker
  // Receives a line when a node is connected or lost. It must not block or throw. Default: standard error.
  std::function<void(const std::string&)> log{};
  // If set, it receives the lines about failures in place of `log`.
  std::function<void(const std::string&)> warn{};
  // The worker begins at a random URL and address. POSTHORN_SPREAD=1 also enables this.
  bool spread = false;
};

}  // namespace posthorn
