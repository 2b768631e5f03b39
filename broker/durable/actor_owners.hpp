// Where durable actors live in a cluster, and the ways to them. The node that adds a kind first is its home, and the schema gives
// the kind a journal group that begins there. The mailbox of a client stays on the client's node.
//
// Owns      the outboxes for the clients of other nodes, and for their kinds that have no group yet.
// Threads   any.
#pragma once

#include "access/access_registry.hpp"
#include "broker/queues/queue_port.hpp"

#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

class supervisor;

class actor_owners {
public:
  // The outboxes stand under `tree`. Those among `recovered` start at once.
  actor_owners(node_context& node, supervisor& tree,
               const std::map<mailbox_id, recovered_mailbox>& recovered);

  // Makes this node the kind's home, unless it has one. Waits for the cluster.
  result<void> claim(const std::string& kind);
  // The name is "kind/id", or that of a client's mailbox. Nothing: it has no home, or is no such name.
  [[nodiscard]] std::optional<node_number> home_of(std::string_view name) const;
  [[nodiscard]] std::shared_ptr<queue_port> proxy_for(std::string_view name, node_number home,
                                                      group_id group);

private:
  node_context& node_;
  supervisor& tree_;
  std::mutex mutex_;  // guards the outboxes
  std::map<mailbox_id, std::shared_ptr<queue_port>> outboxes_;
};

// The mailboxes in which a program's clients wait for answers end with their process.
[[nodiscard]] inline bool is_name_of_client(std::string_view name) noexcept {
  return name.starts_with("clients/");
}

[[nodiscard]] inline std::string_view kind_in_name(std::string_view name) noexcept {
  return name.substr(0, name.find('/'));
}

// The same on every node.
[[nodiscard]] mailbox_id id_of_actor(std::string_view name) noexcept;

// A node that was alone stays the home of the kinds that its store has actors of.
result<void> claim_stored_kinds(const node_context& node, access_registry& access,
                                access_registry::touched& touched);

using actor_homes [[deprecated("use actor_owners")]] = actor_owners;

}  // namespace posthorn
