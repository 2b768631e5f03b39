// The links of a real node: TLS over TCP, two connections for each pair of nodes, on a thread of their own.
#pragma once

#include "cluster/links/links.hpp"
#include "cluster/settings.hpp"

#include <cstdint>
#include <memory>

namespace posthorn::cluster {

class tcp_links : public links {
public:
  // Reads the secret or the certificates, and listens. The address of `self` is filled in from the settings.
  // Until `start`, the caller's thread counts as the cluster thread. Returns `refused` if a setting is
  // invalid, and `unreachable` if the port cannot be bound.
  static result<std::unique_ptr<tcp_links>> open(const cluster_settings& settings, node_identity self,
                                                 logger log);

  [[nodiscard]] virtual const node_identity& self() const noexcept = 0;
  // The next two functions may be called from any thread except the cluster thread. This one returns the time
  // at which the certificate or an issuer expires, in milliseconds since 1970, or 0 if the links use a
  // secret.
  [[nodiscard]] virtual std::int64_t certificate_expires_at() const noexcept { return 0; }
  // Reads the files again, for new connections. After an error, the certificates in use stay.
  virtual result<void> reload_certificates(const cluster_settings& /*settings*/) { return {}; }
  virtual void start() = 0;
  // Sends the pending frames, for half a second at most, announces the shutdown to the other nodes, and ends
  // the thread. On return, listeners have received `on_down` for every node, and all posted work is
  // destroyed. Call it from another thread.
  virtual void stop() = 0;

  struct failure_listener {
    // Receives the log line for each contained exception. Without it, the links write the line to their log.
    std::function<void(const std::string&)> on_exception{};
    // Called after an exception that no component has handled, so any component may have lost work. All
    // sessions end after this call. It may be called from within another listener, and must not throw.
    std::function<void()> on_work_lost{};
  };
  virtual void listen_to_failures(const failure_listener& /*listener*/) {}
};

}  // namespace posthorn::cluster
