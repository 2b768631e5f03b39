// Reads the source, with GET requests and passive declares only.
//
// Threads   each call blocks the calling thread.
#pragma once

#include "cli/http_client.hpp"
#include "cli/migrate/source_address.hpp"

#include <memory>

namespace posthorn {
class amqp_client;
}

namespace posthorn::migration {

class source_broker {
public:
  // Logs in to the management API, and finds the AMQP address if `address` has none.
  [[nodiscard]] static result<source_broker> open(source_address address, std::chrono::seconds timeout);

  [[nodiscard]] const source_address& address() const noexcept { return address_; }
  [[nodiscard]] const std::string& cluster_name() const noexcept { return cluster_name_; }
  // "RabbitMQ 4.3.6 at http://rabbit:15672 (amqp://rabbit:5672)"
  [[nodiscard]] std::string shown() const;

  [[nodiscard]] result<snapshot> read_definitions() const;
  [[nodiscard]] result<snapshot> read_backlog(const vhost_names& vhosts) const;
  // Logs in to each virtual host over AMQP. Fails if that address leads to the target, where a link would move
  // messages in a circle.
  [[nodiscard]] result<void> check_amqp(const vhost_names& vhosts, const node_access& target) const;

private:
  source_broker() = default;
  [[nodiscard]] result<json::value> get(const std::string& path, bool needs_statistics = false) const;
  [[nodiscard]] result<void> get_list(const std::string& path, json::array& out,
                                      bool needs_statistics = false) const;
  [[nodiscard]] result<snapshot> read_lists() const;
  [[nodiscard]] result<void> count_ready(const std::string& vhost, snapshot& out) const;
  [[nodiscard]] result<std::unique_ptr<amqp_client>> connect(const std::string& vhost) const;

  source_address address_;
  std::chrono::seconds timeout_{};
  std::string product_, cluster_name_;
  std::string connection_name_;  // unique to this run
};

}  // namespace posthorn::migration
