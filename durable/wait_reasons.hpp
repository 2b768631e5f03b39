// Explains why a message to an actor or queue waits. Each reason is empty if this node knows of none.
//
// Threads   any, but not under a lock of the worker hub.
#pragma once

#include "broker/node_context.hpp"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// Returns why clients should use another member.
[[nodiscard]] std::string outage_reason(const node_context& node);
// Returns false if `home` is unknown or down, or if it is this node and the disk hangs.
[[nodiscard]] bool can_serve(const node_context& node, std::optional<node_number> home);

// It keeps a snapshot, so make one for each batch of calls.
class wait_reasons {
public:
  // Queues are looked up in `vhost`. Null stands for the virtual host of the actors.
  explicit wait_reasons(const node_context& node, std::shared_ptr<vhost_port> vhost = nullptr);

  // Covers a missing leader, a node that is down, and this node's disk.
  [[nodiscard]] std::string why_unreachable(std::string_view receiver) const;
  // Also covers a missing worker.
  [[nodiscard]] std::string of(std::string_view receiver);

private:
  struct place {
    bool is_replicated = false;
    std::optional<node_number> home{};
  };
  [[nodiscard]] place place_of(std::string_view receiver) const;
  [[nodiscard]] std::string missing_worker(std::string_view actor);

  const node_context& node_;
  std::shared_ptr<vhost_port> vhost_;  // null while the node stops
  bool has_actors_;
  std::optional<std::vector<problem>> worker_problems_;
};

[[nodiscard]] inline std::string with_wait_reason(const std::string& text, const std::string& reason) {
  return reason.empty() ? text : text + ": " + reason;
}

}  // namespace posthorn
